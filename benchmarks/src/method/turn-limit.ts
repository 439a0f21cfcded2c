// One turn, as the process with the clients runs it. etcd-load/turn.go does the same: keep the two in step.

/** When the clients stop starting calls. */
export interface TurnLimit {
  readonly ms: number;
  /** Ends the turn sooner, after so many calls have started. */
  readonly operations?: number | undefined;
  /** Only one client per process runs. */
  readonly serial?: boolean | undefined;
  /** Leaves the calls that finish after `ms` out of the result. The turn still waits for them. */
  readonly cutOff?: boolean | undefined;
}

/** The successful calls of a turn, and the time from its start until the last one finished. */
export interface TurnResult {
  readonly operations: number;
  readonly ms: number;
}

/** A client asks before each call, and ends at the first `false`. */
export type Admit = () => boolean;

/** Runs at most `clientsMax` clients until all have ended. */
export type Drive = (admit: Admit, clientsMax: number) => Promise<unknown>;

/** @param succeeded a running total of successful calls */
export async function runTurn(
  { ms, operations = Infinity, serial = false, cutOff = false }: TurnLimit,
  drive: Drive,
  succeeded: () => number,
): Promise<TurnResult> {
  const before = succeeded();
  const begunMs = performance.now();
  const soFar = (): TurnResult => ({ operations: succeeded() - before, ms: performance.now() - begunMs });
  let started = 0;
  let atLimit: TurnResult | undefined;
  const timer = setTimeout(() => (atLimit = soFar()), ms);
  try {
    await drive(() => atLimit === undefined && started++ < operations, serial ? 1 : Infinity);
  } finally {
    clearTimeout(timer);
  }
  return (cutOff ? atLimit : undefined) ?? soFar();
}

/** The part of `total` for one of `parts` processes. The parts are whole numbers and add up to `total`. */
export const shareOf = (total: number, parts: number, index: number): number =>
  Math.floor((total * (index + 1)) / parts) - Math.floor((total * index) / parts);

/** Runs one turn in several processes at once. They share its calls equally. */
export async function runTogether<P>(
  processes: readonly P[],
  limit: TurnLimit,
  run: (process: P, share: TurnLimit) => Promise<TurnResult>,
): Promise<TurnResult> {
  const results = await Promise.all(
    processes.map((each, i) =>
      run(each, { ...limit, operations: limit.operations && shareOf(limit.operations, processes.length, i) }),
    ),
  );
  return { operations: totalOf(results).operations, ms: Math.max(...results.map(({ ms }) => ms)) };
}

/** Consecutive turns as one. */
export const totalOf = (turns: readonly TurnResult[]): TurnResult => ({
  operations: turns.reduce((sum, turn) => sum + turn.operations, 0),
  ms: turns.reduce((sum, turn) => sum + turn.ms, 0),
});
