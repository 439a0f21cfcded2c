import type { SeededRandom } from '@coterie/raft/testing';
import type { Registration } from '@coterie/recipes';
import { checkedPick, lagMs, type Numbered } from './checked-pick.js';
import { InstanceLedger, type ShownInstance } from './instance-ledger.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['payments', 'payments/eu'];
const stagesMax = 4;
const picksMax = 6;
const watchMsMax = 5000;
const pollMs = 100;

/** Instances that register, fail their checks, go into maintenance, drain or crash, and clients that pick them. */
export class Discovery extends RecipeUse {
  override readonly counts = [
    'instance registered',
    'instance back after a lost session',
    'instance drained',
    'instance picked',
    'instance picked in a panic',
    'no instance to pick',
    'instances watched',
  ];
  readonly #ledgers = new Map(names.map((name) => [name, new InstanceLedger(this.context.world, name)]));
  #registrations = 0;

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    const draw = random.next();
    if (draw < 0.4) await this.#serve(app, name, random);
    else if (draw < 0.8) await this.#pick(app, name, random);
    else await this.#watch(app, name, random);
  }

  async #serve(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const nth = ++this.#registrations;
    // Sometimes a fixed id that its process keeps reusing, as with a fixed port.
    const id = random.chance(0.2) ? { id: app.member.name } : {};
    const what = { name, ...id, address: '10.0.0.1', port: nth, meta: { nth } };
    const registration = await app.registry.register(
      random.chance(0.3) ? { ...what, checks: [{ type: 'fn', fn: () => random.chance(0.6), intervalMs: 300 }] } : what,
      { timeoutMs: random.pick([3000, 10_000]) },
    );
    this.context.count('instance registered');
    for (let n = random.nextInt(stagesMax); n > 0; n--) {
      await this.context.pass(app, random);
      if (random.chance(0.3))
        await registration.setStatus(random.pick(['maintenance', 'passing']), { timeoutMs: 3000 });
    }
    if (id.id === undefined) await this.#awaitRegistered(app, name, nth);
    const draw = random.next();
    if (draw < 0.5) await this.#drain(name, nth, registration, random);
    // The others end only when their store closes.
    if (draw < 0.9) await registration.close();
  }

  /** While its process lives, an instance must be registered or re-register, whatever happened to its session. */
  async #awaitRegistered(app: RecipeProcess, name: string, nth: number): Promise<void> {
    const ledger = this.#ledgers.get(name)!;
    while (!ledger.has(nth) && !app.closing) await app.rest(pollMs);
    if (ledger.cameBack(nth)) this.context.count('instance back after a lost session');
  }

  async #drain(name: string, nth: number, registration: Registration, random: SeededRandom): Promise<void> {
    const { id } = registration;
    await registration.drain(random.chance(0.3) ? { timeoutMs: 3000 } : { graceMs: random.nextInt(300) });
    this.context.count('instance drained');
    this.#ledgers.get(name)!.drained(nth);
    const { status } = registration;
    // Another registration may have its id by now.
    if (status !== 'draining' && status !== 'replaced') this.context.report(`drained: ${id} says that it is ${status}`);
  }

  async #pick(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    await using service = app.registry.service<Numbered>(name, { balancer: { choose: (all) => random.pick(all) } });
    if (random.chance(0.9)) await service.ready({ timeoutMs: 10_000 });
    for (let n = 1 + random.nextInt(picksMax); n > 0; n--) {
      const since = app.revision;
      await this.context.pass(app, random);
      await app.rest(lagMs);
      checkedPick(this.context, this.#ledgers.get(name)!, app, service, since);
    }
  }

  /** Each view must be a state that existed, and views never go back in time. */
  async #watch(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const signal = app.abortAfter(random.nextInt(watchMsMax));
    const ledger = this.#ledgers.get(name)!;
    await using service = app.registry.service<Numbered>(name);
    let at = 0;
    const check = (shown: readonly ShownInstance[]) => {
      const found = ledger.find(shown, at);
      if (found !== undefined) at = found;
      else
        this.context.report(
          `discovery: ${app.member.name} is shown ${shown.map(({ meta }) => meta.nth).join(', ')} of ${name}, which was not so since`,
        );
    };
    for await (const instances of service.watch({ signal })) {
      this.context.count('instances watched');
      this.context.whenRecorded(app, () => check(instances));
    }
  }
}
