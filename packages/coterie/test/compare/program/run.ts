import assert from 'node:assert';
import type { Peer } from 'coterie';
import type { TestCluster } from 'coterie/testing';
import { App, type Scenarios, type Usage } from './app.js';
import { compact, sleep, snapshotsSent } from './cluster.js';
import type { Recording } from './recording.js';

/** Longer than a request's timeout. */
const outageMs = 11_000;

/** What happens to process `a` while its callers wait. */
export const faults: Readonly<Record<string, (run: Run) => Promise<void>>> = {
  async 'no fault'(run) {
    await run.callers();
    await run.endPhase('after the callers');
    await run.change();
    await run.resume();
  },

  outage: (run) => run.disconnected(() => sleep(outageMs)),

  async gap(run) {
    await run.disconnected(() => sleep(500).then(() => compact(run.cluster)));
    assert(snapshotsSent() > 0, 'a gap ends with a snapshot');
  },

  async 'recipes close in an outage'(run) {
    run.loseQuorum();
    const callers = run.callers();
    await sleep(700);
    await run.a.closeRecipes();
    await run.close([run.a], callers);
  },

  async 'one closes'(run) {
    await run.close([run.a], run.callers());
    await run.endPhase('after the close', [run.b]);
    await run.call(run.b, 'last');
    await noteKeys(run.cluster.peers[2], run.recording);
  },

  async 'all close'(run) {
    await run.close([run.a, run.b], run.callers());
    await noteKeys(run.cluster.peers[2], run.recording);
  },

  async 'one closes without a quorum'(run) {
    run.loseQuorum();
    await run.close([run.a], run.callers());
  },

  async 'all close without a quorum'(run) {
    run.loseQuorum();
    await run.close([run.a, run.b], run.callers());
  },
};

/**
 * Records the layout of the keys that a member has now, without their numbers and random ids.
 *
 * @param except a prefix to leave out
 */
export async function noteKeys(kv: Peer, recording: Recording, fact = 'keys left', except?: string): Promise<void> {
  const { entries } = await kv.range({ all: true }, { keysOnly: true, consistency: 'serializable' });
  const shapes = entries
    .filter(({ key }) => except === undefined || !key.startsWith(except))
    .map(({ key, lease }) => key.replace(/[\w-]{16,}|[\w-]*\d[\w-]*/g, '#') + (lease ? ' (expires)' : ''));
  recording.facts[fact] = shapes.sort();
}

/** Closes a process that has no callers, and records what would be stored if its oldest hook ended the process. */
export async function readInHook(run: Run, scenario: Scenarios[string]): Promise<void> {
  const { a, b, recording } = run;
  // Without the hooks of `start`, which would give the writes time.
  a.kv.onClose(() => noteKeys(run.cluster.peers[2], recording, 'keys at the hook'));
  const usage = await scenario(a);
  await sleep(100);
  await scenario(b);
  await recording.calls('first call of a', () => usage.call('first', 0));
  await sleep(usage.settleMs ?? 300);
  await recording.calls('close', () => a.kv.close());
}

/** One scenario in the processes `a` and `b`. The third member leads the cluster and runs no application. */
export class Run {
  readonly a: App;
  readonly b: App;
  readonly #usages = new Map<App, Usage>();
  #hasQuorum = true;

  constructor(
    readonly cluster: TestCluster<3>,
    readonly recording: Recording,
    readonly callerCount: number,
  ) {
    this.a = new App(cluster.peers[0], recording);
    this.b = new App(cluster.peers[1], recording);
  }

  async start(scenario: Scenarios[string]): Promise<void> {
    for (const app of [this.a, this.b]) {
      app.kv.onClose(() => app.event('oldest hook'));
      app.kv.onClose(() => this.#hook(app, 'older hook'));
      this.#usages.set(app, await this.recording.measure(`${app.name} starts`, async () => scenario(app)));
      await sleep(100);
    }
    await this.call(this.a, 'first');
    await this.endPhase('at the start');
    for (const app of [this.a, this.b]) app.kv.onClose(() => this.#hook(app, 'newer hook'));
  }

  call(app: App, id: string): Promise<void> {
    return this.recording.calls(`${id} call of ${app.name}`, () => this.#usages.get(app)!.call(id, 0));
  }

  callers(): Promise<void> {
    const usage = this.#usages.get(this.a)!;
    const calls = Array.from({ length: this.callerCount }, (_, at) => () => usage.call(`n${at}`, at));
    return this.recording.calls('callers', ...calls);
  }

  async change(): Promise<void> {
    await this.recording.calls('change', () => this.#usages.get(this.b)!.change?.());
    await this.call(this.b, 'other');
  }

  loseQuorum(): void {
    this.#hasQuorum = false;
    for (const name of ['a', 'b']) this.cluster.isolate(name);
  }

  async disconnected(meanwhile: () => Promise<void>): Promise<void> {
    this.cluster.isolate('a');
    const calls = Promise.all([this.callers(), this.change()]);
    await meanwhile();
    this.cluster.heal();
    await Promise.all([calls, sleep(1_500)]);
    await this.resume();
  }

  /** Uses the recipes once more, and closes them. */
  async resume(): Promise<void> {
    await this.endPhase('after the change');
    await this.call(this.a, 'last');
    await this.endPhase('at the end');
    for (const app of [this.b, this.a]) await app.closeRecipes();
    await sleep(100);
    await noteKeys(this.cluster.peers[2], this.recording);
  }

  async close(apps: readonly App[], callers: Promise<void>): Promise<void> {
    await sleep(1);
    const close = (app: App) => () => app.kv.close().then(() => app.event('closed'));
    await Promise.all([callers, this.recording.calls('close', ...apps.map(close))]);
    await this.call(this.a, 'late');
    await sleep(300);
  }

  async endPhase(phase: string, apps = [this.a, this.b]): Promise<void> {
    await sleep(this.#usages.get(this.a)!.settleMs ?? 300);
    for (const app of apps) {
      await this.recording.calls(`state of ${app.name} ${phase}`, () => this.#usages.get(app)!.state?.());
      app.endPhase(phase);
    }
  }

  async #hook(app: App, name: string): Promise<void> {
    const usage = this.#usages.get(app)!;
    app.event(`${name} starts`);
    // The hooks of two processes must not race for a result.
    await sleep(app === this.a ? 50 : 250);
    const use = () => (usage.hook ? usage.hook(name) : usage.call(`${name[0]}${app.name}`, 0));
    if (this.#hasQuorum) await this.recording.calls(`${name} of ${app.name}`, use);
    app.event(`${name} ends`);
  }
}
