import { CoterieError, hasCode } from '@coterie/errors';
import { placeIn } from '../../kernel/unfenced.js';
import type { Context } from '../context.js';
import { quoteKey } from '../formats/document.js';
import type { ReleaseInfo } from '../storage/records.js';

interface Refusal {
  readonly version: number;
  readonly wayOut: string;
}

/** The advice is kept apart from the error, whose text every instance stores in its report. */
const refusals = new WeakMap<object, Refusal>();

const keysShownMax = 10;
const runbook = 'docs/operations/recovery.md#the-application-cannot-start';

/** A name for a command that may be pasted into any shell. */
const wordOr = (name: string, placeholder: string): string => (/^\w[\w./:-]*$/.test(name) ? name : placeholder);

function howToUndo({ kv, name }: Context, gray: string | undefined, to: number | undefined): string {
  if (placeIn(kv).namespace !== '') {
    const why = 'The command line cannot reach a configuration under a key prefix';
    if (gray !== undefined) return `${why}: abandon its gray release in the console, or with abandon()`;
    if (to === undefined) return `${why}: publish a valid release in the console, or from a draft`;
    return `${why}: roll back in the console, or with the namespace's rollback({ to: ${to}, author })`;
  }
  const namespace = wordOr(name, 'NAMESPACE');
  if (gray !== undefined)
    return `To end its gray release, run \`coterie config gray abandon ${namespace} ${wordOr(gray, 'GRAY')} --author NAME\``;
  if (to === undefined)
    return `No earlier release exists: correct it with \`coterie config set ${namespace} KEY VALUE --type json --author NAME\``;
  return (
    `To roll back, run \`coterie config rollback ${namespace} ${to} --author NAME\`; ` +
    `\`coterie config history ${namespace}\` lists other releases`
  );
}

/**
 * Records that `error` is the reason for which this process cannot use a release.
 *
 * @param lastGood the version that this process used before
 */
export function noteRefusal(context: Context, error: Error, release: ReleaseInfo, lastGood: number | undefined): void {
  // After a restore, the last good version may name no release, or another one.
  const to = lastGood !== undefined && lastGood < release.version ? lastGood : release.baseVersion;
  const wayOut =
    `${howToUndo(context, release.gray, to)}. That needs a quorum. If the application cannot start, first run its ` +
    `members with \`coterie serve --data-dir DIR\` and their secret and TLS options: see ${runbook}`;
  refusals.set(error, { version: release.version, wayOut });
}

const issuesOf = (error: unknown) => (hasCode(error, 'ERR_INVALID_ARGUMENT') ? error.issues : undefined);

/** The remedy in the log record of a refused release. It has no message of the schema, which may quote a value. */
export function remedyOf(error: unknown): string | undefined {
  const refusal = error instanceof Error ? refusals.get(error) : undefined;
  if (refusal === undefined) return undefined;
  const keys = [...new Set(issuesOf(error)?.flatMap(({ path }) => path.slice(0, 1)))];
  const shown = keys.slice(0, keysShownMax).map(quoteKey);
  if (keys.length > shown.length) shown.push(`and ${keys.length - shown.length} more`);
  const isCipher = hasCode(error, 'ERR_INVALID_ARGUMENT') && error.argument.startsWith('cipher');
  const culprit = isCipher ? 'a secret that cannot be decrypted' : shown.join(', ');
  return `Release ${refusal.version} is refused${culprit === '' ? '' : ` because of ${culprit}`}. ${refusal.wayOut}`;
}

/** The error of a client that cannot start because of `problem`. */
export function refusedStart({ name }: Context, problem: Error): Error {
  const refusal = refusals.get(problem);
  if (refusal === undefined || !(problem instanceof CoterieError)) return problem;
  // The message of a schema's error names the release already.
  const subject = issuesOf(problem) === undefined ? `release ${refusal.version} of '${name}' is refused: ` : '';
  return reworded(problem, `${subject}${problem.message}. ${refusal.wayOut}`);
}

/** The error of a client that cannot start in an outage. Any other error is returned as it is. */
export function unansweredStart({ name }: Context, error: unknown): unknown {
  if (!hasCode(error, 'ERR_NO_LEADER', 'ERR_TIMEOUT')) return error;
  const why = error.message.replace(/[.\s]+$/, '');
  const advice =
    'If other members exit at their start, read their logs: they may have refused a release. ' +
    'With fallbackFile, a client that has run before can start without a quorum';
  return reworded(
    error,
    `the configuration '${name}' cannot be loaded, because the store did not answer: ${why}. ${advice}`,
  );
}

/** A copy, because the stack of the original has its old message, and other callers may get it too. */
function reworded(error: CoterieError, message: string): CoterieError {
  return new CoterieError(error.code, { ...error, message, cause: error.cause });
}
