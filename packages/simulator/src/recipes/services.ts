import type { SeededRandom } from '@coterie/raft/testing';
import type { Lead, ServedCall } from '@coterie/recipes';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const name = 'desk';
const joinMsMax = 8000;
/** How long a process serves the remaining callers at the end of the run. */
const finalServeMs = 1000;

/** A service that returns the caller's ticket. */
interface EchoService {
  serve(args: { readonly ticket: number }, call: ServedCall): Promise<number>;
}

/** A singleton service. Processes join as candidates for a while, and call it. */
export class Services extends RecipeUse {
  override readonly counts = ['service begun', 'call of a service run', 'call of a service answered'];
  /** Calls that were run. */
  readonly #served = new Set<number>();
  #tickets = 0;

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    if (random.chance(0.4)) await this.#join(app, random, random.nextInt(joinMsMax));
    else await this.#call(app, random);
  }

  async #join(app: RecipeProcess, random: SeededRandom, ms: number): Promise<void> {
    const service = app.singletons.singleton(name, (lead) => this.#begin(app, lead, random));
    await app.rest(ms);
    await service.close();
  }

  #begin(app: RecipeProcess, lead: Lead, random: SeededRandom): EchoService {
    this.context.count('service begun');
    const queue = queueAt('singleton', name);
    const grant = this.context.ledger.granted(queue, lead, app);
    return {
      serve: async ({ ticket }, { token }) => {
        this.context.count('call of a service run');
        this.#serve(ticket);
        await app.rest(random.nextInt(100));
        if (random.chance(0.3)) await this.context.work(app, grant, random);
        else await this.context.write(app, lead, queue, `${token} ${app.member.name} ${ticket}`);
        return ticket;
      },
    };
  }

  async #call(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const ticket = ++this.#tickets;
    const answer = await this.context.withRandomTimeout(app, random, (opts) =>
      app.singletons.singleton<EchoService>(name).call('serve', { ticket }, opts),
    );
    if (answer === undefined) return;
    this.context.count('call of a service answered');
    if (answer !== ticket || !this.#served.has(ticket))
      this.context.report(`service: call ${ticket} of ${app.member.name} is answered by ${answer}`);
  }

  /** Serves the remaining callers. */
  override async end(app: RecipeProcess): Promise<void> {
    const service = app.singletons.singleton<EchoService>(name, {
      serve: ({ ticket }) => Promise.resolve(this.#serve(ticket)),
    });
    await app.rest(finalServeMs);
    await service.close();
  }

  #serve(ticket: number): number {
    if (this.#served.has(ticket)) this.context.report(`service: call ${ticket} is run for the second time`);
    this.#served.add(ticket);
    return ticket;
  }
}
