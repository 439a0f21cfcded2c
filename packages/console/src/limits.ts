/** The console's fixed limits. `docs/operations/console.md` lists those that users meet. */
export const limits = Object.freeze({
  /** Rows in a page of keys, instances, a queue's jobs, items or audit entries. */
  pageRows: 50,
  /** Rows in a page of locks, elections, jobs, queues, services, namespaces or releases, which each need reads. */
  pageGroups: 25,
  /** Records, and their bytes, that one request reads to count or filter them. */
  scanRecords: 20_000,
  scanBytes: 4 * 1024 * 1024,
  /** The least time between two searches for refused releases, and the timeout of each of their reads. */
  refusalSearchMs: 5_000,
  refusalReadMs: 1_000,
  /** Bytes of one read from the store, unless a single entry is larger. */
  readBytes: 256 * 1024,
  /** Bytes of a value in a list, and in the view of one key. */
  previewBytes: 200,
  valueBytes: 2 * 1024 * 1024,
  /** Bytes of values that one request reads for previews and history. */
  previewReadBytes: 4 * 1024 * 1024,
  /** The page counts a queue's jobs in each state up to this number. */
  countedJobs: 10_000,
  /** Characters of each value in the view of one job. The data of every job that `add` accepts fits. */
  jobValueLength: 256 * 1024,
  /** The time for which one page of locks reads leases. */
  leasesMs: 1_000,
  historyVersions: 20,
  /** Changes in one response of the live watch. */
  watchChanges: 100,
  /** A value of `valueBytes` fits into a put as hex. A release fits into any other request. */
  putBodyBytes: 8 * 1024 * 1024,
  bodyBytes: 2 * 1024 * 1024,
  signInBodyBytes: 16 * 1024,
  /** Values in a request's JSON, and in all the values of its draft. */
  jsonValues: 50_000,
  /** Characters of a name, a key or any other field that is not a value. */
  fieldLength: 16_384,
  /** Elements of a list, such as the edits of a draft, and the secrets among those edits. */
  listLength: 10_000,
  draftSecrets: 500,
  /** An account may have `userRequests` in progress, or `reservedRequests` once all accounts have `requests`. */
  requests: 64,
  userRequests: 16,
  reservedRequests: 4,
  /** A request that receives and reads more than this is large. */
  smallBytes: 64 * 1024,
  /** Large requests that run; those that wait, for each account; and for how long they wait. */
  largeRequests: 4,
  waitingRequests: 8,
  waitMs: 4_000,
  /** Bytes of large bodies in memory for one account. All accounts may have `largeRequests` times as much. */
  heldBodyBytes: 16 * 1024 * 1024,
  /** The time to receive a request's body, and to send its response. */
  transferMs: 30_000,
  readTimeoutMs: 5_000,
  actionTimeoutMs: 10_000,
  /** A drain takes time in proportion to the number of jobs. */
  drainTimeoutMs: 120_000,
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
