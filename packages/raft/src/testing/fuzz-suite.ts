import { CoterieError } from '@coterie/errors';
import { mutateBytes } from './mutate-bytes.js';
import { SeededRandom } from './seeded-random.js';

/** A decoder to fuzz with malformed input. */
export interface FuzzTarget {
  readonly name: string;
  /** This target's share of all inputs. */
  readonly share: number;
  /** Valid inputs to mutate. */
  readonly samples: readonly Uint8Array[];
  /** Recomputes checksums, so that mutations reach the code behind the checksum test. */
  readonly repair?: (bytes: Uint8Array) => void;
  /**
   * Decodes one input. Throwing anything but a `CoterieError` fails the test.
   *
   * @param sample the input before mutation
   * @param repaired whether its checksums were recomputed, so that only structural errors can be detected
   */
  readonly check: (input: Uint8Array, sample: Uint8Array, repaired: boolean) => void | Promise<void>;
}

interface FuzzCount {
  accepted: number;
  refused: number;
  repaired: number;
  /** The longest that one input took. */
  longestMs: number;
}

/** The error codes with which a decoder may reject input. */
const refusals: ReadonlySet<string> = new Set(['ERR_CORRUPT', 'ERR_STORAGE', 'ERR_PROTOCOL']);

/** Far longer than any decoder needs for a few kilobytes, even on a slow machine. */
const hangMs = 5_000;

/** One target, and a function that runs its share of the inputs. */
export interface FuzzRun {
  readonly name: string;
  /**
   * @returns a summary of the run
   * @throws Error with the seed of the failing input
   */
  run(): Promise<string>;
}

/** Divides the fuzz inputs among the targets. Every input must be decoded correctly or refused. */
export function fuzzSuite(targets: readonly FuzzTarget[], inputs: number, seed: number): FuzzRun[] {
  const shares = targets.reduce((sum, { share }) => sum + share, 0);
  return targets.map((target) => ({
    name: target.name,
    run: () => fuzz(target, seed, Math.ceil((inputs * target.share) / shares)),
  }));
}

async function fuzz(target: FuzzTarget, seed: number, inputs: number): Promise<string> {
  const count: FuzzCount = { accepted: 0, refused: 0, repaired: 0, longestMs: 0 };
  const beganMs = performance.now();
  for (let input = 0; input < inputs; input++) await runInput(target, seed + input, count);
  const { accepted, refused, repaired, longestMs } = count;
  const seconds = ((performance.now() - beganMs) / 1_000).toFixed(1);
  const summary =
    `${target.name}: ${inputs} inputs from seed ${seed} in ${seconds} s: ${refused} refused, ${accepted} taken, ` +
    `${repaired} with their checksums made right; the longest took ${longestMs.toFixed(1)} ms`;
  if (longestMs >= hangMs) throw new Error(`${summary}, which is a hang`);
  if (inputs > 1 && refused <= accepted / 100) throw new Error(`${summary}: the faults are none`);
  return summary;
}

async function runInput(target: FuzzTarget, seed: number, count: FuzzCount): Promise<void> {
  const random = new SeededRandom(seed);
  const sample = target.samples[random.nextInt(target.samples.length)] as Uint8Array;
  const bytes = mutateBytes(sample, random, target.samples);
  const repaired = target.repair !== undefined && random.nextInt(2) === 0;
  const beganMs = performance.now();
  try {
    if (repaired) {
      target.repair?.(bytes);
      count.repaired++;
    }
    await target.check(bytes, sample, repaired);
    count.accepted++;
  } catch (error) {
    if (!(error instanceof CoterieError) || !refusals.has(error.code)) {
      const hex = Buffer.from(bytes.subarray(0, 400)).toString('hex');
      throw new Error(`${target.name}, seed ${seed}, bytes ${hex}: ${String((error as Error).stack)}`, {
        cause: error,
      });
    }
    count.refused++;
  }
  count.longestMs = Math.max(count.longestMs, performance.now() - beganMs);
}
