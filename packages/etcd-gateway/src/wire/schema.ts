import type { Method, Root, Type } from 'protobufjs';
import { protobuf } from '#grpc';
import { protoTexts } from './proto-texts.js';

/** The message types of one call. */
export interface MethodSchema {
  readonly request: Type;
  readonly response: Type;
}

let root: Root | undefined;

function parseAll(): Root {
  const { Root, parse } = protobuf();
  const parsed = new Root();
  for (const text of protoTexts) parse(text, parsed, { keepCase: true });
  parsed.resolveAll();
  return parsed;
}

/** @param name such as `etcdserverpb.KV/Put` */
export function schemaOf(name: string): MethodSchema {
  root ??= parseAll();
  const [service, methodName] = name.split('/') as [string, string];
  const method: Method = root.lookupService(service).methods[methodName]!;
  return { request: method.resolvedRequestType!, response: method.resolvedResponseType! };
}
