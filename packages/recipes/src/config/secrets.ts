import { createCipheriv, createDecipheriv } from 'node:crypto';
import { isUint8Array } from 'node:util/types';
import { CoterieError, invalidWrite } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { optionsOf } from '../kernel/arguments.js';
import type { Content, Sealed } from './content.js';
import { checkName } from './values.js';

/** The AES-256 keys of a namespace's secrets. */
export interface ConfigCipher {
  /** The key that encrypts new secrets, until `rotate()` selects one for the namespace. Readers can omit it. */
  keyId?: string | undefined;
  /** Keys of 32 bytes by id, or a function that provides them. It is called for every use, so cache remote lookups. */
  keys:
    | Readonly<Record<string, Uint8Array>>
    | ((keyId: string) => Uint8Array | undefined | PromiseLike<Uint8Array | undefined>);
}

const algorithm = 'aes-256-gcm';
const keyBytes = 32;
const ivBytes = 12;
const authTagLength = 16;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkCipher(cipher: ConfigCipher): void {
  if (!isPlainObject(cipher)) throw invalidWrite('cipher', 'must be an object with keyId and keys');
  const { keyId, keys } = optionsOf<ConfigCipher>(cipher, ['keyId', 'keys']);
  if (keyId !== undefined) checkName('cipher.keyId', keyId);
  if (typeof keys === 'function') return;
  if (!isPlainObject(keys)) throw invalidWrite('cipher.keys', 'must be an object of keys by id, or a function');
  for (const [id, key] of Object.entries(keys)) checkKey(id, key);
}

function checkKey(id: string, key: unknown): asserts key is Uint8Array {
  if (key === undefined) throw invalidWrite('cipher.keys', `has no key '${id}'`);
  if (!isUint8Array(key) || key.length !== keyBytes)
    throw invalidWrite('cipher.keys', `must provide '${id}' as a Buffer or Uint8Array of ${keyBytes} bytes`);
}

/** Encrypts and decrypts the secrets of one namespace. Every failure is `ERR_INVALID_ARGUMENT`. */
export class Secrets {
  readonly #namespace: string;
  readonly #cipher: ConfigCipher | undefined;
  readonly #randomBytes: (length: number) => Uint8Array;

  constructor(namespace: string, cipher: ConfigCipher | undefined, randomBytes: (length: number) => Uint8Array) {
    this.#namespace = namespace;
    this.#cipher = cipher;
    this.#randomBytes = randomBytes;
  }

  /** Whether this process was given a cipher. */
  get enabled(): boolean {
    return this.#cipher !== undefined;
  }

  /** The id of the key to encrypt with: `preferred`, or the cipher's default. */
  keyIdOr(preferred: string | undefined): string {
    const keyId = preferred ?? this.#required().keyId;
    if (keyId === undefined) throw invalidWrite('cipher.keyId', 'is required to encrypt a secret');
    return keyId;
  }

  async key(keyId: string): Promise<Uint8Array> {
    const { keys } = this.#required();
    let key: unknown;
    try {
      key = typeof keys === 'function' ? await keys(keyId) : Object.hasOwn(keys, keyId) ? keys[keyId] : undefined;
    } catch (cause) {
      const message = `cipher.keys failed to provide the key '${keyId}'`;
      throw new CoterieError('ERR_INVALID_ARGUMENT', {
        message,
        argument: 'cipher.keys',
        cause,
        outcome: 'not-applied',
      });
    }
    checkKey(keyId, key);
    return key;
  }

  /** @param id of the secret that is being re-encrypted */
  async seal(name: string, text: string, keyId: string, id?: string): Promise<Sealed> {
    const key = await this.key(keyId);
    const nonce = Buffer.from(this.#randomBytes(ivBytes));
    const cipher = createCipheriv(algorithm, key, nonce, { authTagLength }).setAAD(this.#associatedData(name));
    const data = Buffer.concat([cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()]);
    const iv = nonce.toString('base64');
    return { id: id ?? iv, keyId, iv, data: data.toString('base64') };
  }

  async open(name: string, { keyId, iv, data }: Sealed): Promise<string> {
    const key = await this.key(keyId);
    try {
      const bytes = Buffer.from(data, 'base64');
      const decipher = createDecipheriv(algorithm, key, Buffer.from(iv, 'base64'), { authTagLength });
      decipher.setAAD(this.#associatedData(name)).setAuthTag(bytes.subarray(-authTagLength));
      return Buffer.concat([decipher.update(bytes.subarray(0, -authTagLength)), decipher.final()]).toString('utf8');
    } catch {
      throw invalidWrite(
        'cipher.keys',
        `cannot decrypt '${name}': the key '${keyId}' is wrong or the data was altered`,
      );
    }
  }

  /** The clear text of the secrets by key; empty without a cipher. */
  async openAll(content: Content, onFailure: 'throw' | 'omit'): Promise<Map<string, string>> {
    const clear = new Map<string, string>();
    if (!this.enabled) return clear;
    for (const [name, { secret }] of content) {
      try {
        if (secret !== undefined) clear.set(name, await this.open(name, secret));
      } catch (error) {
        if (onFailure === 'throw') throw error;
      }
    }
    return clear;
  }

  /** Re-encrypts the secrets that are not under `keyId`. */
  async reseal(content: Content, keyId: string): Promise<Content> {
    const result = new Map(content);
    for (const [name, { secret }] of content) {
      if (secret === undefined || secret.keyId === keyId) continue;
      result.set(name, { secret: await this.seal(name, await this.open(name, secret), keyId, secret.id) });
    }
    return result;
  }

  /**
   * Binds a ciphertext to its namespace and key, so that it cannot be moved to an item that is displayed or logged. The
   * version is left out: an operator without keys must be able to publish other items and to roll back.
   */
  #associatedData(name: string): Buffer {
    return Buffer.from(JSON.stringify([this.#namespace, name]));
  }

  #required(): ConfigCipher {
    if (this.#cipher === undefined) throw invalidWrite('cipher', `is required for secrets in '${this.#namespace}'`);
    return this.#cipher;
  }
}
