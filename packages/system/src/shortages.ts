/** LevelDB reports a system error only as text, from the C library of glibc, macOS or musl. */
const descriptorText = /\bE[MN]FILE\b|: (Too many open files( in system)?|No file descriptors available)$/;

/** Whether an error, or one that its message quotes, means that no file descriptor was left. */
export function lacksDescriptor(error: unknown): boolean {
  return descriptorText.test(String(error));
}

/** What a `noSpace` status is about, and how its end is announced. */
export function describeShortage({ fields }: { readonly fields: Readonly<Record<string, unknown>> }): {
  begun: string;
  ended: string;
} {
  return fields['reason'] === 'file-descriptors'
    ? { begun: 'the process is out of file descriptors', ended: 'file descriptors are available again' }
    : { begun: 'the disk is full', ended: 'the disk has free space again' };
}

/** The cause and the remedy for a call that times out on a member that the quorum has left behind. */
export function describeLag(member: string, entries = 1): string {
  const lag = `'${member}' lags behind the leader${entries === 1 ? '' : ` by at least ${entries} entries`}`;
  return `${lag}: check its link, disk and CPU, and see limits.lagBytes, which makes writes wait for a slow member`;
}

/** The cause and the remedy for a call that times out on a member that has not had a leader yet. */
export function describeFirstWait(member: string): string {
  return `'${member}' has had no leader since it started, and its program can wait for one with \`await ready()\``;
}
