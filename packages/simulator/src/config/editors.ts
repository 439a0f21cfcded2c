import { CoterieError } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import type { AuditAnchor, GrayInfo } from '@coterie/recipes';
import type { SimWorld } from '../sim-world.js';
import { edit } from './config-items.js';
import type { ConfigLedger } from './config-ledger.js';
import { keyIds, type ConfigProcess } from './config-process.js';

const actions = [
  'published',
  'rolled back',
  'gray started',
  'gray percent set',
  'gray promoted',
  'gray abandoned',
] as const;
const grayNames = ['canary', 'beta'];

/** The author of a change, a comment that identifies it in the audit log, and a timeout. */
interface Call {
  readonly author: string;
  readonly comment: string;
  readonly timeoutMs: number;
}

/** Ignores the refusal of a release or a gray that another editor removed after it was listed. */
function ignoreRemoved(error: unknown): undefined {
  if (error instanceof CoterieError && /is no longer stored|is not a running gray/.test(error.message)) return;
  throw error;
}

/** Editors that change the namespace concurrently, and the checks of what they are told. */
export class Editors {
  readonly #world: SimWorld;
  readonly #ledger: ConfigLedger;
  readonly #outcomes = new Map<string, 'acknowledged' | 'refused' | 'unknown'>();
  #edits = 0;
  #anchor: AuditAnchor | undefined;

  constructor(world: SimWorld, ledger: ConfigLedger) {
    this.#world = world;
    this.#ledger = ledger;
    const events = [...actions, 'key rotated', 'conflict', 'change of unknown outcome', 'audit verified'];
    world.counts.declare(events.map((event) => `config ${event}`));
  }

  /** Makes one random change, or verifies the audit log. */
  async act(app: ConfigProcess, random: SeededRandom): Promise<void> {
    const draw = random.next();
    if (draw < 0.3) await this.publish(app, random);
    else if (draw < 0.42) await this.#rollBack(app, random);
    else if (draw < 0.94) await this.#manageGray(app, random);
    else if (draw < 0.97) await this.verifyAudit(app);
    else {
      await app.namespace.rotate({ keyId: random.pick(keyIds), author: app.member.name });
      this.#world.counts.add('config key rotated');
    }
  }

  async publish(app: ConfigProcess, random: SeededRandom): Promise<void> {
    const draft = edit(await app.namespace.draft(), ++this.#edits, random);
    const read = draft.baseVersion;
    await app.rest(random.nextInt(50));
    const { version, baseVersion = 0 } = await this.#change('published', app, random, (call) => draft.publish(call));
    if (baseVersion !== read)
      this.#world.report(`config conflict: release ${version} replaced ${baseVersion}, but its editor read ${read}`);
  }

  /** The chain is intact, includes every applied change, and extends the chain that was verified before. */
  async verifyAudit(app: ConfigProcess): Promise<void> {
    const applied = this.#ledger.sequence;
    const { ok, problem, sequence, hash } = await app.namespace.verifyAudit({ anchor: this.#anchor });
    if (!ok || sequence < applied)
      this.#world.report(`config audit: ${problem ?? `the chain ends at ${sequence}, before change ${applied}`}`);
    this.#ledger.at(sequence, ({ auditHash }) => {
      if (hash !== auditHash) this.#world.report(`config audit: entry ${sequence} is not the one that was committed`);
    });
    this.#world.counts.add('config audit verified');
    if (sequence > 0) this.#anchor = { sequence, hash };
  }

  /** An acknowledged change has one audit entry, a refused one none, and any other at most one. */
  checkOutcomes(): void {
    for (const [comment, outcome] of this.#outcomes) {
      const times = this.#ledger.timesApplied(comment);
      if (outcome === 'unknown' ? times > 1 : times !== Number(outcome === 'acknowledged'))
        this.#world.report(`config outcome: ${comment} was ${outcome}, and applied ${times} times`);
    }
  }

  async #rollBack(app: ConfigProcess, random: SeededRandom): Promise<void> {
    const versions: number[] = [];
    for await (const { version } of app.namespace.history({ limit: 4 })) versions.push(version);
    if (versions.length === 0) return;
    await this.#change('rolled back', app, random, ({ comment, ...call }) =>
      app.namespace.rollback({ ...call, to: random.pick(versions), reason: comment }),
    ).catch(ignoreRemoved);
  }

  async #manageGray(app: ConfigProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(grayNames);
    const running = (await app.namespace.gray.list()).find((gray) => gray.name === name);
    if (running !== undefined) return this.#advance(app, running, random);
    const draft = edit(await app.namespace.draft(), ++this.#edits, random);
    const rules = [{ percent: random.pick([0, 10, 30]) }, ...(random.chance(0.4) ? [{ labels: { zone: 'eu' } }] : [])];
    await this.#change('gray started', app, random, (call) =>
      app.namespace.gray.start({ ...call, name, draft, rules, priority: random.nextInt(2) }),
    );
  }

  async #advance(app: ConfigProcess, { name, rules }: GrayInfo, random: SeededRandom): Promise<void> {
    const gray = await app.namespace.gray.open(name).catch(ignoreRemoved);
    if (gray === undefined) return;
    const percent = rules[0]?.percent ?? 0;
    if (percent < 100 && random.chance(0.65)) {
      const wider = Math.min(100, percent + random.pick([10, 20, 40]));
      await this.#change('gray percent set', app, random, (call) => gray.setPercent(wider, call));
    } else if (random.chance(0.6)) {
      const expect = random.chance(0.7) ? await app.namespace.current() : undefined;
      await this.#change('gray promoted', app, random, (call) => gray.promote({ ...call, expect }));
    } else await this.#change('gray abandoned', app, random, (call) => gray.abandon(call));
  }

  /** Makes a change and records its outcome. */
  async #change<T>(
    action: (typeof actions)[number],
    app: ConfigProcess,
    random: SeededRandom,
    change: (call: Call) => Promise<T>,
  ): Promise<T> {
    const { counts } = this.#world;
    const comment = `change ${this.#outcomes.size + 1}`;
    this.#outcomes.set(comment, 'unknown');
    try {
      const result = await change({ author: app.member.name, comment, timeoutMs: random.pick([300, 3000, 30_000]) });
      this.#outcomes.set(comment, 'acknowledged');
      counts.add(`config ${action}`);
      return result;
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      if (error.code === 'ERR_CONFLICT') counts.add('config conflict');
      if (error.outcome === 'not-applied') this.#outcomes.set(comment, 'refused');
      if (error.outcome === 'unknown') counts.add('config change of unknown outcome');
      throw error;
    }
  }
}
