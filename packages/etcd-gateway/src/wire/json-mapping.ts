import type { Enum, Field, Type } from 'protobufjs';
import { protobuf } from '#grpc';
import { gatewayError, type StatusError } from './status.js';

type Fields = Readonly<Record<string, unknown>>;

/** Far above what the deepest allowed transaction needs. */
const depthMax = 64;

const isMessageType = (type: Type | Enum): type is Type => 'fieldsArray' in type;

/**
 * Converts parsed JSON to a request by the proto3 JSON mapping. Unknown fields are ignored, as in etcd. The library's
 * `fromObject` is not used, because it turns invalid values into zeros.
 *
 * @throws StatusError that names the invalid field
 */
export function fromJson(type: Type, json: unknown, path = '', depth = 0): object {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw invalid(path, 'must be a JSON object');
  if (depth > depthMax) throw invalid('', 'is nested too deeply');
  const message: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    const { name } = field;
    const given = (json as Fields)[name] ?? (json as Fields)[protobuf().util.camelCase(name)];
    if (given === undefined || given === null) continue;
    const at = path === '' ? name : `${path}.${name}`;
    if (!field.repeated) message[name] = valueFromJson(field, given, at, depth);
    else if (Array.isArray(given)) message[name] = given.map((each) => valueFromJson(field, each, at, depth));
    else throw invalid(at, 'must be an array');
  }
  return type.create(message);
}

function valueFromJson({ type, resolvedType }: Field, json: unknown, path: string, depth: number): unknown {
  if (resolvedType !== null) {
    if (isMessageType(resolvedType)) return fromJson(resolvedType, json, path, depth + 1);
    if (Number.isInteger(json)) return json;
    const { values } = resolvedType;
    if (typeof json === 'string' && Object.hasOwn(values, json)) return values[json];
    throw invalid(path, `must be one of ${Object.keys(values).join(', ')}`);
  }
  if (type === 'bool' || type === 'string') {
    const wanted = type === 'bool' ? 'boolean' : 'string';
    if (typeof json === wanted) return json;
    throw invalid(path, `must be a ${wanted}`);
  }
  return type === 'bytes' ? bytesFromJson(json, path) : integerFromJson(json, type === 'uint64', path);
}

function bytesFromJson(json: unknown, path: string): Buffer {
  // The `base64` command wraps its output, and Node would silently skip any other invalid character.
  const text = typeof json === 'string' ? json.replace(/[\r\n]/g, '') : '?';
  if (text.length % 4 !== 0 || !/^[\w+/-]*={0,2}$/.test(text)) throw invalid(path, 'must be a base64 string');
  return Buffer.from(text, 'base64');
}

function integerFromJson(json: unknown, unsigned: boolean, path: string): unknown {
  const text = Number.isInteger(json) ? BigInt(json as number).toString() : json;
  const value = typeof text === 'string' && /^-?\d{1,20}$/.test(text) ? BigInt(text) : undefined;
  if (value === undefined || value !== (unsigned ? BigInt.asUintN(64, value) : BigInt.asIntN(64, value)))
    throw invalid(path, `must be ${unsigned ? 'an unsigned' : 'a'} 64-bit integer`);
  if (Number.isSafeInteger(Number(value))) return Number(value);
  const long = protobuf().util.Long as unknown as { fromString(text: string, unsigned: boolean): unknown };
  return long.fromString(value.toString(), unsigned);
}

function invalid(path: string, claim: string): StatusError {
  return gatewayError('InvalidArgument', `${path === '' ? 'the request' : path} ${claim}`);
}

/** Returns what stands for the encoded entries of a range. */
type OnPages = (pages: readonly Uint8Array[]) => unknown;

/** Converts a response to etcd's JSON: base64 for bytes, strings for integers, names for enums, and no zero values. */
export function toJson(
  type: Type,
  message: object & { readonly pages?: readonly Uint8Array[] },
  onPages?: OnPages,
): object {
  const json: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    if (field.name === 'kvs' && message.pages !== undefined) json['kvs'] = [onPages?.(message.pages)];
    const value = (message as Fields)[field.name];
    if (!value || (value as { readonly length?: number }).length === 0) continue;
    const mapped = field.repeated
      ? (value as unknown[]).map((each) => valueToJson(field, each, onPages))
      : valueToJson(field, value, onPages);
    // A decoded zero that a response echoes is an object.
    if (mapped !== '0' || field.type === 'string') json[field.name] = mapped;
  }
  return json;
}

function valueToJson({ type, resolvedType }: Field, value: unknown, onPages?: OnPages): unknown {
  if (resolvedType !== null)
    return isMessageType(resolvedType)
      ? toJson(resolvedType, value as object, onPages)
      : resolvedType.valuesById[value as number];
  if (type === 'bool') return value;
  if (type !== 'bytes') return String(value);
  const { buffer, byteOffset, byteLength } = value as Uint8Array;
  return Buffer.from(buffer, byteOffset, byteLength).toString('base64');
}
