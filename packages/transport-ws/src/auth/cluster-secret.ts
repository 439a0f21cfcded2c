import { createHash, createHmac, scrypt, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { normalizeSecret } from './secret-text.js';

/** The maximum number of valid secrets: the current one and, during a rotation, the previous or next one. */
export const secretsMax = 2;
/** A shorter secret could be found by brute force. */
export const secretCharactersMin = 16;

const proofBytes = 32;

/** The end that creates a proof. One end's proof is not valid for the other. */
export type Prover = 'dialler' | 'listener';

/** What a proof covers: one connection and its handshake messages. */
export interface Transcript {
  /** The TLS channel binding, see {@link channelOf}. Empty without TLS. */
  readonly channel: Uint8Array;
  /** The random values that the two ends chose for this connection. */
  readonly nonces: readonly [dialler: string, listener: string];
  /** The handshake messages so far. The last one is encoded without its proof. */
  readonly messages: readonly Uint8Array[];
}

/**
 * The secret of a cluster. Each end of a connection proves that it knows it, and never sends it.
 *
 * A proof is an HMAC-SHA-256 over the transcript, so it is useless on another connection. The key is derived with
 * scrypt and the cluster id: a fake listener receives the dialler's proof and can test guesses against it, at tens of
 * milliseconds each (RFC 7914 §2).
 */
export class ClusterSecret {
  readonly #keys: readonly Buffer[];

  private constructor(keys: readonly Buffer[]) {
    this.#keys = keys;
  }

  /** @param secrets each of them is sufficient; none: no authentication */
  static async of(secrets: readonly string[], clusterId: string): Promise<ClusterSecret> {
    return new ClusterSecret(await Promise.all(secrets.map((secret) => keyOf(normalizeSecret(secret), clusterId))));
  }

  /** @param key 32 random bytes, which cannot be guessed and so need no derivation */
  static ofKey(key: Buffer): ClusterSecret {
    return new ClusterSecret([key]);
  }

  get isSet(): boolean {
    return this.#keys.length > 0;
  }

  /** One proof per secret, because the other end may know only one of them. Empty if there is no secret. */
  prove(prover: Prover, transcript: Transcript): Uint8Array {
    return Buffer.concat(this.#keys.map((key) => sign(key, prover, transcript)));
  }

  /** Whether one of the proofs is valid for one of the secrets. */
  accepts(proof: Uint8Array, prover: Prover, transcript: Transcript): boolean {
    if (proof.length % proofBytes !== 0 || proof.length > secretsMax * proofBytes) return false;
    const made = (key: Buffer): boolean => {
      const expected = sign(key, prover, transcript);
      let known = false;
      for (let at = 0; at < proof.length; at += proofBytes)
        known = timingSafeEqual(expected, proof.subarray(at, at + proofBytes)) || known;
      return known;
    };
    return this.#keys.some(made);
  }
}

/**
 * The channel binding that ties a proof to its TLS session (RFC 9266 §4). A man in the middle cannot relay a proof from
 * another session.
 */
export function channelOf(socket: Socket): Uint8Array {
  const { encrypted, exportKeyingMaterial } = socket as Partial<TLSSocket>;
  if (encrypted !== true || exportKeyingMaterial === undefined) return new Uint8Array();
  return exportKeyingMaterial.call(socket, 32, 'EXPORTER-Channel-Binding', Buffer.alloc(0));
}

/** Recently derived keys. A program may create many clients, even one per task. */
const keys = new Map<string, Promise<Buffer>>();
const keysMax = 32;

function keyOf(secret: string, clusterId: string): Promise<Buffer> {
  const name = JSON.stringify([clusterId, secret]);
  let key = keys.get(name);
  if (key === undefined) {
    const oldest = keys.size >= keysMax ? keys.keys().next().value : undefined;
    if (oldest !== undefined) keys.delete(oldest);
    key = newKey(secret, clusterId);
    key.catch(() => keys.delete(name));
    keys.set(name, key);
  }
  return key;
}

function newKey(secret: string, clusterId: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(secret.normalize('NFC'), `coterie/${clusterId}`, 32, { N: 16_384, r: 8, p: 1 }, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

function sign(key: Buffer, prover: Prover, { channel, nonces, messages }: Transcript): Buffer {
  // Fixed-length digests make the concatenation unambiguous.
  const parts = [prover, ...nonces, channel, ...messages].map((part) => createHash('sha256').update(part).digest());
  return createHmac('sha256', key).update(Buffer.concat(parts)).digest();
}
