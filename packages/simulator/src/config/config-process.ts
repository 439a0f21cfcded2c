import type { KvEngine } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import { createConfig, type ConfigNamespace } from '@coterie/recipes';
import type { ClientHost } from '../clients/client-host.js';
import { RecipeProcess } from '../recipes/recipe-process.js';
import type { SimWorld } from '../sim-world.js';
import { namespaceName } from './config-items.js';

const ttlMs = 10_000;
/** Small, so that retention runs in every seed. */
const keep = 4;
const cipher = { keyId: 'first', keys: { first: Buffer.alloc(32, 1), second: Buffer.alloc(32, 2) } };

/** The ids of the encryption keys that every process has. */
export const keyIds = Object.keys(cipher.keys);

/** An application that edits and follows the namespace, on a member or a remote client. */
export class ConfigProcess extends RecipeProcess {
  readonly namespace: ConfigNamespace;

  constructor(world: SimWorld, host: ClientHost, engine: KvEngine, random: SeededRandom) {
    super(world, host, engine, ttlMs, random);
    const randomBytes = (length: number): Uint8Array => Uint8Array.from({ length }, () => random.nextInt(256));
    const config = createConfig(this.kv, { ttlMs, clock: this.clock, randomBytes, cipher, keep });
    this.namespace = config.namespace(namespaceName);
  }
}
