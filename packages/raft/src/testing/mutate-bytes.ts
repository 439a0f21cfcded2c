import type { Random } from '../core/ready.js';

/** Values at which lengths, signs and flags change their meaning. */
const boundaryValues = [0, 1, 2, 0x7f, 0x80, 0xff] as const;

/**
 * Applies one to four random mutations, for fuzzing decoders: flipped bits, changed values, a changed end, and moved,
 * duplicated, removed or foreign parts.
 *
 * @param others the source of foreign parts. Default: the input itself.
 * @returns a copy, which may happen to equal the input
 */
export function mutateBytes(bytes: Uint8Array, random: Random, others: readonly Uint8Array[] = [bytes]): Uint8Array {
  let mutated: Uint8Array = Uint8Array.from(bytes);
  for (let faults = 1 + random.nextInt(4); faults > 0; faults--) {
    const fault = mutations[random.nextInt(mutations.length)] as Mutation;
    mutated = fault(mutated, random, others[random.nextInt(others.length)] ?? bytes);
  }
  return mutated;
}

type Mutation = (bytes: Uint8Array, random: Random, other: Uint8Array) => Uint8Array;

const flipBit: Mutation = (bytes, random) => {
  if (bytes.length > 0) bytes[random.nextInt(bytes.length)]! ^= 1 << random.nextInt(8);
  return bytes;
};

const setByte: Mutation = (bytes, random) => {
  if (bytes.length > 0) bytes[random.nextInt(bytes.length)] = random.nextInt(256);
  return bytes;
};

const setBoundaryValue: Mutation = (bytes, random) => {
  if (bytes.length > 0)
    bytes[random.nextInt(bytes.length)] = boundaryValues[random.nextInt(boundaryValues.length)] as number;
  return bytes;
};

/** Changes a possible length or count by one, or by a huge amount. */
const setNumber: Mutation = (bytes, random) => {
  if (bytes.length < 4) return bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const at = random.nextInt(bytes.length - 3);
  const step = [1, -1, 0x7fff_ffff][random.nextInt(3)] as number;
  view.setUint32(at, view.getUint32(at, true) + step, true);
  return bytes;
};

const zero: Mutation = (bytes, random) => {
  const [from, to] = part(bytes, random);
  return bytes.fill(0, from, to);
};

const cutOut: Mutation = (bytes, random) => {
  const [from, to] = part(bytes, random);
  return joined(bytes.subarray(0, from), bytes.subarray(to));
};

const truncate: Mutation = (bytes, random) => bytes.slice(0, random.nextInt(bytes.length + 1));

const insert: Mutation = (bytes, random, other) => {
  const [from, to] = part(other, random);
  const at = random.nextInt(bytes.length + 1);
  return joined(bytes.subarray(0, at), other.subarray(from, to), bytes.subarray(at));
};

const overwrite: Mutation = (bytes, random, other) => {
  const [from, to] = part(other, random);
  const at = random.nextInt(bytes.length + 1);
  bytes.set(other.subarray(from, Math.min(to, from + bytes.length - at)), at);
  return bytes;
};

const mutations: readonly Mutation[] = [
  flipBit,
  flipBit,
  setByte,
  setBoundaryValue,
  setNumber,
  zero,
  cutOut,
  truncate,
  insert,
  overwrite,
];

/** A random range, usually short, because long ones leave little to decode. */
function part(bytes: Uint8Array, random: Random): readonly [from: number, to: number] {
  const from = random.nextInt(bytes.length + 1);
  const longest = random.nextInt(4) === 0 ? bytes.length : 16;
  return [from, Math.min(bytes.length, from + 1 + random.nextInt(longest + 1))];
}

/** Not a Buffer, whose `slice` would be a view. */
const joined = (...parts: readonly Uint8Array[]): Uint8Array => new Uint8Array(Buffer.concat(parts));
