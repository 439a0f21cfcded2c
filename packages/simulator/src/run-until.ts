/** Runs the simulation until `condition` is true, for at most `ms`. Resolves with whether it became true. */
export type RunUntil = (condition: () => boolean, ms: number) => Promise<boolean>;
