import type { Kv, Logger } from '@coterie/kv';
import type { Sessions } from '../kernel/sessions.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import type { Policy } from './policy.js';
import type { StandardSchema } from './schema.js';
import type { Secrets } from './secrets.js';
import type { Keys } from './storage/keys.js';

/** What all parts of one namespace handle share. */
export interface Context {
  readonly name: string;
  /** Equal for the handles of one store that read the same keys in the same way. */
  readonly readerId: string;
  readonly kv: Kv;
  readonly keys: Keys;
  readonly sessions: Sessions;
  readonly clock: RecipeClock;
  readonly wallNow: () => number;
  readonly randomBytes: (length: number) => Uint8Array;
  /** Never throws. */
  readonly logger: Logger;
  readonly schema: StandardSchema<object> | undefined;
  readonly secrets: Secrets;
  readonly policy: Policy;
  readonly keep: number | undefined;
}
