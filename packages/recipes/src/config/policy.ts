import { CoterieError } from '@coterie/errors';
import type { ConfigChange } from './content.js';

/** A kind of change, as the `authorize` hook and the audit log name it. */
export type ConfigAction =
  | 'publish'
  | 'rollback'
  | 'rotate'
  | 'gray.start'
  | 'gray.percent'
  | 'gray.promote'
  | 'gray.abandon'
  | 'draft.save'
  | 'draft.discard';

/** What the `authorize` hook is told about a change. */
export interface AuthorizeDetails {
  /** The items that change, without the values of secrets. */
  readonly changes: readonly ConfigChange[];
  /** The last editor of the draft. */
  readonly editor?: string | undefined;
  readonly gray?: string | undefined;
  readonly draft?: string | undefined;
  /** The new percentage, for `gray.percent`. */
  readonly percent?: number | undefined;
}

/** Allows a change by returning `true`. It is called again if a concurrent write forces a retry. */
export type Authorize = (
  action: ConfigAction,
  actor: string,
  namespace: string,
  details: AuthorizeDetails,
) => boolean | PromiseLike<boolean>;

/** The rules that a namespace handle applies to its own writes. */
export interface Policy {
  readonly authorize: Authorize | undefined;
  readonly twoPerson: boolean;
}

/** @throws CoterieError ERR_PERMISSION */
export async function enforce({ authorize, twoPerson }: Policy, ...request: Parameters<Authorize>): Promise<void> {
  const [action, actor, namespace, { editor }] = request;
  const denied = (reason: string, cause?: unknown): CoterieError => {
    const message = `'${actor}' is not allowed to run ${action} in '${namespace}': ${reason}`;
    return new CoterieError('ERR_PERMISSION', { message, cause, outcome: 'not-applied' });
  };
  if (twoPerson && (action === 'publish' || action === 'gray.start') && editor === actor)
    throw denied('the two-person rule requires a publisher other than the last editor of the draft');
  if (authorize === undefined) return;
  let answer: unknown;
  try {
    answer = await authorize(...request);
  } catch (cause) {
    throw denied('the authorize hook threw', cause);
  }
  if (answer !== true) throw denied('the authorize hook did not return true');
}
