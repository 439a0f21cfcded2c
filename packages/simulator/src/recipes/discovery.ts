import { CoterieError } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Registration, Service } from '@coterie/recipes';
import { InstanceLedger, type ShownInstance } from './instance-ledger.js';
import type { RecipeContext, RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['payments', 'payments/eu'];
const stagesMax = 4;
const picksMax = 6;
const longestLookMs = 5000;
/** What a process has applied, who picks there knows so soon. */
const lagMs = 50;
const pollMs = 100;
/** Counted from when a renewal was sent, a session lives at least for this share of its time to live. */
const certainShare = 0.9;

interface Numbered {
  readonly nth: number;
}

/** Instances that come, fail their checks, are taken out, drained or lost with their process; and who picks them. */
export class Discovery implements RecipeUse {
  readonly recipe = 'registry';
  readonly #context: RecipeContext;
  readonly #ledgers: ReadonlyMap<string, InstanceLedger>;
  #registrations = 0;

  constructor(context: RecipeContext) {
    this.#context = context;
    this.#ledgers = new Map(names.map((name) => [name, new InstanceLedger(context.world, name)]));
    context.world.counts.declare([
      'instance registered',
      'instance back after a lost session',
      'instance drained',
      'instance picked',
      'instance picked in a panic',
      'no instance to pick',
      'instances watched',
    ]);
  }

  async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    const draw = random.next();
    if (draw < 0.4) await this.#serve(app, name, random);
    else if (draw < 0.8) await this.#pick(app, name, random);
    else await this.#watch(app, name, random);
  }

  async #serve(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const nth = ++this.#registrations;
    // One that its process registers again and again, as with a fixed port.
    const id = random.chance(0.2) ? { id: app.member.name } : {};
    const what = { name, ...id, address: '10.0.0.1', port: nth, meta: { nth } };
    const registration = await app.registry.register(
      random.chance(0.3) ? { ...what, checks: [{ type: 'fn', fn: () => random.chance(0.6), intervalMs: 300 }] } : what,
      { timeoutMs: random.pick([3000, 10_000]) },
    );
    this.#context.count('instance registered');
    for (let n = random.nextInt(stagesMax); n > 0; n--) {
      await this.#context.pass(app, random);
      if (random.chance(0.3))
        await registration.setStatus(random.pick(['maintenance', 'passing']), { timeoutMs: 3000 });
    }
    if (id.id === undefined) await this.#comeBack(app, name, nth);
    const draw = random.next();
    if (draw < 0.5) await this.#drain(name, nth, registration, random);
    // Some only end with their store.
    if (draw < 0.9) await registration.close();
  }

  /** However its session fared: for as long as its process lives, an instance is there, or comes back. */
  async #comeBack(app: RecipeProcess, name: string, nth: number): Promise<void> {
    const ledger = this.#ledgers.get(name)!;
    while (!ledger.has(nth) && !app.closing) await app.rest(pollMs);
    if (ledger.cameBack(nth)) this.#context.count('instance back after a lost session');
  }

  async #drain(name: string, nth: number, registration: Registration, random: SeededRandom): Promise<void> {
    const { id } = registration;
    await registration.drain(random.chance(0.3) ? { timeoutMs: 3000 } : { graceMs: random.nextInt(300) });
    this.#context.count('instance drained');
    this.#ledgers.get(name)!.drained(nth);
    const { status } = registration;
    // Another one may have its id by now.
    if (status !== 'draining' && status !== 'replaced')
      this.#context.report(`drained: ${id} says that it is ${status}`);
  }

  async #pick(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    await using service = app.registry.service<Numbered>(name, { balancer: { choose: (all) => random.pick(all) } });
    if (random.chance(0.9)) await service.ready({ timeoutMs: 10_000 });
    for (let n = 1 + random.nextInt(picksMax); n > 0; n--) {
      const since = app.revision;
      await this.#context.pass(app, random);
      await app.rest(lagMs);
      this.#pickNow(app, name, service, since);
    }
  }

  /** What is picked was there, and was to be picked, at some moment of the short time since. */
  #pickNow(app: RecipeProcess, name: string, service: Service<Numbered>, since: number): void {
    const { staleMs } = service;
    const ledger = this.#ledgers.get(name)!;
    let picked;
    try {
      picked = service.pick();
    } catch (error) {
      if (!(error instanceof CoterieError && error.code === 'ERR_NO_INSTANCE')) throw error;
      this.#context.count('no instance to pick');
      return;
    }
    using pick = picked;
    const { nth } = pick.instance.meta;
    const who = `${app.member.name} picks ${nth} of ${name}`;
    this.#context.count(pick.panic ? 'instance picked in a panic' : 'instance picked');
    if (ledger.isDrained(nth) && staleMs < certainShare * app.ttlMs)
      this.#context.report(`drained: ${who}, which has left, ${staleMs} ms after it has heard of the cluster`);
    if (since === Infinity) return;
    const { panic } = pick;
    this.#context.whenKnown(app, (until) => {
      const statuses = new Set(ledger.statusesSince(nth, since));
      if (panic) {
        // Whoever went without a word may only seem to be gone.
        const last = ledger.lastStatus(nth, until);
        if (last !== undefined) statuses.add(last);
        if (statuses.has('critical')) return;
      }
      if (statuses.has('passing') || statuses.has('warning')) return;
      this.#context.report(`discovery: ${who}, which since ${since} was ${[...statuses].join(', ') || 'not there'}`);
    });
  }

  /** Each view is a state that was, and no earlier one comes after a later one. */
  async #watch(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const stop = new AbortController();
    void app.rest(random.nextInt(longestLookMs)).then(() => stop.abort());
    const ledger = this.#ledgers.get(name)!;
    await using service = app.registry.service<Numbered>(name);
    let at = 0;
    const check = (shown: readonly ShownInstance[]) => {
      const found = ledger.find(shown, at);
      if (found !== undefined) at = found;
      else
        this.#context.report(
          `discovery: ${app.member.name} is shown ${shown.map(({ meta }) => meta.nth).join(', ')} of ${name}, which was not so since`,
        );
    };
    for await (const instances of service.watch({ signal: stop.signal })) {
      this.#context.count('instances watched');
      this.#context.whenKnown(app, () => check(instances));
    }
  }
}
