// The JSON that the page and the handler exchange. Both are built together, so it has no version. This file imports
// nothing, because the browser code is compiled against it.

/** A key or a prefix: its text, or `hex:` and its bytes if it is not printable text. */
export type KeyText = string;

/** A value. With `hex`, `text` has two digits per byte. */
export interface Value {
  readonly text: string;
  readonly hex: boolean;
  readonly bytes: number;
  /** `text` has only the start of the value. */
  readonly truncated: boolean;
}

/** One page of a list. `next` is the `from` of the following page. */
export interface Page<T> {
  readonly items: readonly T[];
  readonly next?: string | undefined;
}

export interface Session {
  readonly access: 'open' | 'hook' | 'sign-in';
  /** Whether this connection may carry a secret. */
  readonly secure: boolean;
  readonly user?: SessionUser | undefined;
}

export interface SessionUser {
  readonly name: string;
  readonly readOnly: boolean;
  /** Whether the user may write any key. */
  readonly writes: boolean;
  readonly manages: boolean;
  readonly readsAll: boolean;
  /** The prefixes on which the user has a role. */
  readonly prefixes: readonly string[];
}

export interface Member {
  readonly name: string;
  readonly url: string;
  readonly role: 'leader' | 'voter' | 'learner';
  readonly healthy: boolean;
  readonly joining: boolean;
  readonly lag?: number | undefined;
  readonly zone?: string | undefined;
  /** Unknown for a member that does not answer. */
  readonly version?: string | undefined;
  /** The size of its keys and values. Only for a user who may read all keys. */
  readonly liveBytes?: number | undefined;
}

export interface Quota {
  readonly prefix: string;
  readonly bytes: number;
  readonly used: number;
  readonly counting: boolean;
}

export interface Problem {
  readonly title: string;
  /** The cause and its remedy. */
  readonly remedy: string;
}

/** The state of the member that serves the console. */
export interface Status {
  readonly clusterId: string;
  readonly name: string;
  readonly state: string;
  readonly leader?: string | undefined;
  readonly term: number;
  readonly revision: number;
}

/** `leader` is absent for a period without one. */
export interface LeaderChange {
  readonly at: number;
  readonly term: number;
  readonly leader?: string | undefined;
}

/** Averages since the previous sample. Latencies are in ms, and null if nothing was committed. */
export interface Sample {
  readonly at: number;
  readonly writes: number;
  readonly reads: number;
  readonly meanMs: number | null;
  readonly p99Ms: number | null;
}

export interface Cluster extends Status {
  readonly now: number;
  readonly members: readonly Member[];
  readonly quotas: readonly Quota[];
  readonly problems: readonly Problem[];
  /** Of the scheduled backups. `lastAt` is 0 before the first, and both are 0 without a schedule. */
  readonly backups: { readonly lastAt: number; readonly dueAt: number };
  readonly leaders: readonly LeaderChange[];
  readonly samples: readonly Sample[];
}

export interface KeyRow {
  readonly key: KeyText;
  /** The part after the listed prefix. */
  readonly name: KeyText;
  readonly folder: boolean;
  readonly modRevision?: number | undefined;
  readonly leased?: boolean | undefined;
  readonly value?: Value | undefined;
}

export interface KeyVersion {
  readonly value: Value;
  readonly version: number;
  readonly modRevision: number;
}

export interface KeyDetail extends KeyVersion {
  readonly createRevision: number;
  readonly lease?: { readonly id: number; readonly ttlMs?: number; readonly remainingMs?: number } | undefined;
  /** Earlier versions, newest first. */
  readonly history: readonly KeyVersion[];
  /** Why the history ends. */
  readonly historyEnd: 'created' | 'compacted' | 'limit';
}

export interface Change {
  readonly revision: number;
  readonly key: KeyText;
  readonly type: 'put' | 'deleted' | 'expired' | 'revoked';
  readonly value?: Value | undefined;
}

export interface QueuePlace {
  readonly member: string;
  readonly token: number;
  /** The mode, the number of permits or the published value. */
  readonly detail?: string | undefined;
  /** The time since it was requested. Unknown for a ticket that was stored before 0.4.0. */
  readonly ageMs?: number | undefined;
  /** Only for holders. */
  readonly lease?: KeyDetail['lease'];
}

/** A lock or an election. The lists have only their first entries. */
export interface Queue {
  readonly name: string;
  readonly kind: 'mutex' | 'rw' | 'semaphore' | 'election';
  readonly limit?: number | undefined;
  readonly holders: readonly QueuePlace[];
  readonly holderCount: number;
  readonly waiters: readonly QueuePlace[];
  readonly waiterCount: number;
  /** The queue is too long to read, so its holders are unknown. */
  readonly partial: boolean;
  readonly writable: boolean;
}

export interface Job {
  readonly name: string;
  readonly expression: string;
  readonly tz?: string | undefined;
  readonly nextAt?: number | undefined;
  readonly running: readonly { readonly at: number; readonly by: string }[];
  /** Newest first. */
  readonly runs: readonly { readonly at: number; readonly by: string; readonly ok: boolean; readonly error?: string }[];
}

export interface JobQueue extends Readonly<Record<'waiting' | 'delayed' | 'active' | 'failed', number>> {
  readonly name: string;
  readonly paused: boolean;
  readonly writable: boolean;
  /** Counting stopped at this number. Absent if all jobs were counted. */
  readonly countMax?: number | undefined;
}

export type UnfinishedState = 'waiting' | 'delayed' | 'active';

/** Several jobs can have one `id`, at once or one after the other. `ref` tells them apart. */
export interface JobRef {
  readonly id: string;
  readonly ref: string;
}

/** Why and for how long an unfinished job waits. */
export interface JobDelay {
  /** Empty before the first retry. */
  readonly lastError: string;
  /** Only for a delayed job, and only while there is a leader. */
  readonly dueInMs?: number | undefined;
}

/** `data`, which is JSON, may be cut. */
export type UnfinishedJob = JobRef & JobDelay & Readonly<Record<'priority' | 'attempts' | 'data' | 'cursor', string>>;

type JobTexts = Readonly<Record<'attempt' | 'data' | 'progress' | 'result' | 'error' | 'stack', string>>;

/** `data`, `progress` and `result` are JSON. A value that the job lacks is empty. */
export interface JobDetail extends JobRef, JobDelay, JobTexts {
  readonly state: UnfinishedState | 'completed' | 'failed';
  readonly writable: boolean;
}

/** `error` and `data`, which is JSON, may be cut. */
export interface FailedJob extends JobRef, Readonly<Record<'attempts' | 'error' | 'data', string>> {
  readonly failedAt: number;
}

/** The number of records in each group. With `partial`, more records exist than were counted. */
export interface Tally {
  readonly counts: readonly (readonly [group: string, count: number])[];
  readonly partial: boolean;
}

export interface ServiceInstance {
  readonly id: string;
  readonly url: string;
  readonly status: string;
  readonly reason: string;
  /** Whether an operator has put it into maintenance. */
  readonly held: boolean;
  readonly weight: number;
  readonly zone?: string | undefined;
  readonly version?: string | undefined;
}

export interface ReleaseSummary {
  readonly version: number;
  readonly author: string;
  readonly comment: string;
  readonly at: number;
  readonly baseVersion?: number | undefined;
  readonly restores?: number | undefined;
}

export interface GrayRule {
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly percent?: number | undefined;
  readonly key?: string | undefined;
}

export interface Gray {
  readonly name: string;
  readonly version: number;
  readonly baseVersion: number;
  readonly behind: boolean;
  readonly rules: readonly GrayRule[];
  readonly author: string;
  readonly at: number;
}

export interface SavedDraft {
  readonly name: string;
  readonly editor: string;
  readonly at: number;
  readonly keys: readonly string[];
}

export interface Namespace {
  readonly current?: ReleaseSummary | undefined;
  readonly grays: readonly Gray[];
  readonly drafts: readonly SavedDraft[];
  readonly writable: boolean;
  /** The console has a cipher for this namespace. */
  readonly setsSecrets: boolean;
}

/** `json` is absent for a secret. */
export interface Item {
  readonly key: string;
  readonly json?: string | undefined;
}

/** `from` and `to` are JSON, and absent for a secret. */
export interface ItemChange {
  readonly key: string;
  readonly type: 'added' | 'changed' | 'deleted';
  readonly secret: boolean;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

/** Without `json` and `secret`, the item is deleted. */
export interface Edit {
  readonly key: string;
  readonly json?: string | undefined;
  readonly secret?: string | undefined;
  /** The release that the user saw when they made the edit. A later change of the item is a conflict. */
  readonly base?: number | undefined;
}

export interface ConfigInstance {
  readonly instanceId: string;
  readonly labels: string;
  readonly release: string;
  readonly reason: string;
  readonly problem?: string | undefined;
}

export interface AuditRow {
  readonly sequence: number;
  readonly at: number;
  readonly actor: string;
  readonly action: string;
  readonly comment: string;
  readonly keys: readonly string[];
  readonly changed: number;
  readonly from?: number | undefined;
  readonly to?: number | undefined;
  readonly gray?: string | undefined;
  readonly draft?: string | undefined;
  readonly rules?: readonly GrayRule[] | undefined;
}

type Paged = { readonly from?: string | undefined };
/** `scope` is the prefix of the `kv.namespace()` that the recipes run in. */
type Scoped = { readonly scope: string };
type Listing = Scoped & Paged & { readonly filter: string };
type InNamespace = Scoped & { readonly namespace: string };
type Commented = InNamespace & { readonly comment: string };
/** The version identifies the gray, because names can be reused. */
type OfGray = Commented & { readonly name: string; readonly version: number };
/** `saved.at` and `expect` make sure that what is published is what was reviewed. */
export type DraftInput = InNamespace & {
  readonly edits: readonly Edit[];
  /** The items of an imported file, as a JSON object. Without `merge`, all other items but secrets are deleted. */
  readonly file?: { readonly json: string; readonly merge: boolean } | undefined;
  readonly saved?: Pick<SavedDraft, 'name' | 'at'> | undefined;
};
type OfQueue = Scoped & { readonly queue: string };
/** A failed job needs its `ref`. Without one, `cancel-job` selects any job with the id `name`. */
type OfJob = OfQueue & { readonly name: string; readonly ref?: string };
type OfInstance = Scoped & { readonly service: string; readonly name: string };
/** `hide` leaves out the keys of recipes and configuration, unless the prefix selects them. */
type Browsing = { readonly prefix: KeyText; readonly hide?: boolean };
type Reviewed = DraftInput & Commented & { readonly expect: number };

/** The calls that change nothing, each as `[input, result]`. */
export interface Reads {
  status: [object, Status];
  cluster: [object, Cluster];
  keys: [Paged & Browsing, Page<KeyRow> & { readonly readable: boolean; readonly hidden: boolean }];
  key: [{ readonly key: KeyText }, { readonly entry?: KeyDetail | undefined; readonly writable: boolean }];
  changes: [
    Browsing & { readonly after?: number | undefined },
    { readonly changes: readonly Change[]; readonly revision: number; readonly skipped: boolean },
  ];
  locks: [Listing, Page<Queue>];
  elections: [Listing, Page<Queue>];
  jobs: [Listing, Page<Job>];
  job: [Scoped & { readonly name: string }, Pick<Job, 'runs'>];
  queues: [Listing & { readonly limitCounts?: boolean }, Page<JobQueue>];
  /** A queue exists while it has any key. */
  queue: [OfQueue, JobQueue & { readonly exists: boolean }];
  'queue-jobs': [
    OfQueue & Paged & { readonly state: UnfinishedState },
    Page<UnfinishedJob> & { readonly writable: boolean },
  ];
  /** Without `failedRef`, the newest job of the id. */
  'queue-job': [OfQueue & { readonly name: string; readonly failedRef?: string | undefined }, JobDetail];
  'failed-jobs': [OfQueue & Paged, Page<FailedJob> & { readonly writable: boolean }];
  services: [Listing, Page<{ readonly name: string; readonly health: Tally }>];
  instances: [
    Scoped & Paged & { readonly service: string; readonly status: string },
    Page<ServiceInstance> & { readonly writable: boolean },
  ];
  namespaces: [Listing, Page<Namespace & { readonly name: string }>];
  namespace: [InNamespace, Namespace];
  items: [InNamespace & Listing, Page<Item> & { readonly version: number }];
  export: [
    InNamespace,
    { readonly version: number; readonly items: Record<string, unknown>; readonly secrets: readonly string[] },
  ];
  releases: [InNamespace & Paged, Page<ReleaseSummary>];
  diff: [InNamespace & { readonly before: number; readonly after: number }, readonly ItemChange[]];
  preview: [
    DraftInput,
    { readonly expect: number; readonly changes: readonly ItemChange[]; readonly warnings: readonly string[] },
  ];
  rollout: [InNamespace, Tally];
  followers: [InNamespace & Paged & { readonly release: string }, Page<ConfigInstance>];
  audit: [InNamespace & Paged, Page<AuditRow>];
}

/** The inputs of the calls that change something. Read-only mode refuses them. */
export interface Actions {
  transfer: { readonly name: string };
  promote: { readonly name: string };
  demote: { readonly name: string };
  remove: { readonly name: string };
  put: {
    readonly key: KeyText;
    readonly text: string;
    readonly hex: boolean;
    readonly ifRevision: number;
    /** Without it, the key keeps its lease. */
    readonly ttlMs?: number | undefined;
  };
  delete: { readonly key: KeyText; readonly ifRevision: number };
  release: Scoped & { readonly name: string; readonly token: number };
  'pause-queue': OfQueue;
  'resume-queue': OfQueue;
  'drain-queue': OfQueue & { readonly delayed: boolean };
  'cancel-job': OfJob;
  'retry-job': OfJob;
  'remove-job': OfJob;
  maintenance: OfInstance;
  resume: OfInstance;
  deregister: OfInstance;
  publish: Reviewed;
  'save-draft': DraftInput & { readonly name: string };
  'discard-draft': InNamespace & { readonly name: string };
  rollback: Commented & { readonly to: number; readonly expect: number };
  'start-gray': Reviewed & { readonly name: string; readonly rules: readonly GrayRule[] };
  'widen-gray': OfGray & { readonly percent: number };
  'promote-gray': OfGray;
  'abandon-gray': OfGray;
}

/** The results of the actions that have one. */
export interface ActionResults {
  'drain-queue': { readonly removed: number; readonly delayed: boolean };
}
