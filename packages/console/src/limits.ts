/** The console's fixed limits. `docs/console.md` lists them. */
export const limits = Object.freeze({
  /** Rows in a page of keys, instances, items or audit entries. */
  pageRows: 50,
  /** Rows in a page of locks, elections, jobs, services, namespaces or releases. Each row needs its own reads. */
  pageGroups: 25,
  /** Records that one request reads to count or filter them. */
  scanRecords: 20_000,
  /** Bytes of a value in a list, and in the view of one key. */
  previewBytes: 200,
  valueBytes: 2 * 1024 * 1024,
  /** Bytes of values that one request reads for previews and history. */
  previewReadBytes: 4 * 1024 * 1024,
  historyVersions: 20,
  /** Changes in one response of the live watch. */
  watchChanges: 100,
  /** A value of `valueBytes` fits as hex. */
  bodyBytes: 8 * 1024 * 1024,
  signInBodyBytes: 16 * 1024,
  /** Requests in progress. */
  requests: 64,
  readTimeoutMs: 5_000,
  actionTimeoutMs: 10_000,
  sessionMs: 12 * 3_600_000,
  /** Sessions that a member remembers as signed out. */
  signOuts: 10_000,
  /** Session cookies whose verification a member remembers. */
  checkedSessions: 10_000,
  /** Failed sign-ins from one address in one window, and the addresses that are tracked. */
  signInFailures: 10,
  signInWindowMs: 60_000,
  signInAddresses: 1_000,
  leaderChanges: 50,
  chartMs: 300_000,
});
