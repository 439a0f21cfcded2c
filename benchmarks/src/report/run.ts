import { describeDelays, type Delays } from '../delays/delays.js';
import type { DiskSync } from '../disk-sync.js';
import type { Machine } from '../machine.js';
import type { Row } from '../row.js';
import type { MicroRow } from '../suite.js';

/** What `--json` stores. */
export interface Run {
  readonly suite: string;
  readonly at: string;
  readonly quick: boolean;
  readonly machine: Machine;
  readonly rows: readonly (Row | MicroRow)[];
  readonly commit?: string;
  /** etcd's version. */
  readonly etcd?: string;
  /** Redis's version. */
  readonly redis?: string;
  readonly disk?: DiskSync;
  readonly delays?: Delays;
  readonly repeat?: number;
  /** The value of `--seconds` in a run of `app`. */
  readonly seconds?: number;
  /** Set if the systems alternated in turns after a warm-up by count. Results of 0.6.0 and earlier lack it. */
  readonly method?: 'turns';
  /** The release or checkout that the systems named `other` ran. */
  readonly against?: string;
  /** Why systems were not measured. */
  readonly skipped?: readonly string[];
  /** Measurements that ended without a result. */
  readonly failures?: readonly string[];
  /** The prefix whose keys could not be deleted from the cluster of `--urls`. */
  readonly leftover?: string;
}

/** When and where a run was made, as a paragraph. */
export function describeRun(run: Run): string {
  const { at, quick, machine, commit, etcd, redis, disk, delays, repeat, method, against } = run;
  const rounds = method === undefined ? `Figures are medians of ${repeat} runs.` : `Each row ran in ${repeat} rounds.`;
  const versions = [
    `Node ${machine.node}`,
    ...(etcd === undefined ? [] : [`etcd ${etcd}`]),
    ...(redis === undefined ? [] : [`Redis ${redis}`]),
  ];
  return [
    `Measured on ${at.slice(0, 10)}${commit === undefined ? '' : ` at commit ${commit}`}:`,
    `${machine.cpu}, ${machine.cores} cores, ${machine.memoryGiB} GiB, ${machine.platform},`,
    `${versions.join(', ')}.`,
    ...(disk === undefined ? [] : [`A 512-byte write with its sync takes ${disk.p50Ms.toFixed(2)} ms.`]),
    ...(delays === undefined ? [] : [describeDelays(delays)]),
    ...(repeat === undefined ? [] : [repeat === 1 ? 'Each row ran once.' : rounds]),
    ...(against === undefined ? [] : [`The other build is ${against}.`]),
    ...(quick ? ['This is a quick run, too short for comparisons.'] : []),
  ].join(' ');
}
