import { CoterieError, hasCode } from '@coterie/errors';
import type { EndlessOptions, Kv } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Lead } from '@coterie/recipes';
import type { Grant } from './queue-ledger.js';
import { queueAt } from './queue-rules.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const names = ['billing', 'billing/eu'];

/** Leaders that proclaim, transfer, resign or run work, and clients that observe them. */
export class Elections extends RecipeUse {
  override readonly counts = [
    'leader by campaign',
    'leader proclaimed',
    'leadership handed over',
    'leadership resigned',
    'leader at work',
  ];

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const name = random.pick(names);
    const draw = random.next();
    if (draw < 0.45) await this.#campaign(app, name, random);
    else if (draw < 0.8) await this.#work(app, name, random);
    else {
      const observe = (opts: EndlessOptions) => app.elections.election(name).observe(opts);
      await this.context.observeHolders(app, queueAt('election', name), random, observe, (leader) =>
        leader === null ? undefined : { token: leader.token, member: leader.id },
      );
    }
  }

  async #campaign(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const election = app.elections.election<string>(name);
    const value = `of ${app.member.name}`;
    const lead = await this.context.withRandomTimeout(app, random, (opts) => election.campaign({ ...opts, value }));
    if (lead === undefined) return;
    this.context.count('leader by campaign');
    const grant = this.context.ledger.granted(queueAt('election', name), lead, app);
    try {
      await this.context.work(app, grant, random);
      if (random.chance(0.4)) {
        await lead.proclaim(`news of ${app.member.name}`, { timeoutMs: 3000 });
        this.context.count('leader proclaimed');
      }
      if (random.chance(0.4)) await this.#handOver(app, grant, lead, random);
    } finally {
      await lead.resign();
      this.context.count('leadership resigned');
    }
  }

  /** Transfers to a waiting candidate, if there is one. The next leader must be in that process. */
  async #handOver(app: RecipeProcess, { queue, token }: Grant, lead: Lead, random: SeededRandom): Promise<void> {
    const record = this.context.ledger.queue(queue);
    const waiting = [...(record?.entries.values() ?? [])].filter((entry) => entry.token > token);
    if (waiting.length === 0) return;
    const { member } = random.pick(waiting).ticket;
    try {
      await lead.transferTo(member, { timeoutMs: 3000 });
    } catch (error) {
      if (hasCode(error, 'ERR_CONFLICT')) return;
      throw error;
    }
    this.context.count('leadership handed over');
    if (lead.held) this.context.report(`held: ${app.member.name} relies on ${queue}, which it has handed over`);
    this.context.whenRecorded(app, () => {
      const next = record?.successor(token)?.ticket.member;
      if (next !== member) this.context.report(`hand-over: ${queue} went to ${next} after ${token}, not to ${member}`);
    });
  }

  /** Runs work that finishes, fails, or is aborted and takes a while to stop. */
  async #work(app: RecipeProcess, name: string, random: SeededRandom): Promise<void> {
    const stop = new AbortController();
    if (random.chance(0.4)) void app.rest(random.nextInt(3000)).then(() => stop.abort());
    const fails = random.chance(0.2);
    const opts = { signal: stop.signal, value: 'at work', onError: random.pick(['retry', 'reject'] as const) };
    let tries = 0;
    const work = async (lead: Lead<Kv, string>): Promise<void> => {
      this.context.count('leader at work');
      const grant = this.context.ledger.granted(queueAt('election', name), lead, app);
      const ended = this.context.ledger.works(grant);
      try {
        await this.context.work(app, grant, random);
        await app.rest(random.nextInt(300));
        if (fails && ++tries < 3) throw new CoterieError('ERR_CONFLICT', { message: 'the work fails' });
      } finally {
        ended();
      }
    };
    await app.elections.election<string>(name).runWhileLeader(work, opts);
  }
}
