/** The argument of a member's process, as JSON. */
export interface MemberOptions {
  readonly name: string;
  readonly zone: string;
  readonly dataDir: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly consolePort: number;
  /** The key of the configuration's secrets, as hex. */
  readonly cipherKey: string;
}

/** What a member reports once its sample load runs, and after each change of its role. */
export interface MemberReport {
  readonly leads: boolean;
}
