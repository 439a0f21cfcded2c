import type { Refused } from '@coterie/kv';
import type { Call } from './command.js';
import { exitCodes, printError } from './errors.js';
import { jsonLine } from './output.js';

/** Reports that `--if-revision` did not match. @returns the exit code */
export async function reportMismatch(
  { operands, options, out }: Call,
  refusal: Refused<Uint8Array, Uint8Array>,
): Promise<number> {
  const { current } = refusal;
  if (out.json) await out.write(jsonLine(refusal));
  else {
    const state = current === undefined ? 'does not exist' : `was last changed at revision ${current.modRevision}`;
    printError(`nothing was changed: --if-revision is ${options['if-revision']}, but '${operands[0]}' ${state}`);
  }
  return exitCodes.failure;
}
