import type { RawEvent } from '@coterie/kv';
import type { SeededRandom } from '@coterie/raft/testing';
import { changeOf } from '../checks/change-log.js';
import type { StoredTicket } from './queue-rules.js';
import { RecipeUse, type RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const name = 'round';
const area = `~recipes/double-barrier/${name}/`;
const count = 2;

/** Parties that entered together. */
interface StoredRound {
  readonly revision: number;
  /** Their members' names, by the revision that created each entry. */
  readonly members: ReadonlyMap<number, string>;
  /** The parties that have not left yet. */
  readonly inside: Set<number>;
  overAt?: number;
}

/** A double barrier whose parties enter and leave together, and may crash in between. */
export class DoubleBarriers extends RecipeUse {
  override readonly counts = ['round entered', 'round left'];
  readonly #present = new Map<string, { readonly token: number; readonly member: string }>();
  readonly #rounds: StoredRound[] = [];
  readonly #entered = new Map<string, number>();
  readonly #left = new Map<string, number>();

  constructor(context: RecipeContext) {
    super(context);
    context.world.events.on('revision', (revision, events) => {
      const begun = events.flatMap((event) => this.#shown(revision, event));
      if (begun.length > 0) this.#begin(revision, begun);
    });
  }

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const timeoutMs = 1 + random.nextInt(5000);
    const round = await app.barriers.doubleBarrier(name, count).enter({ timeoutMs });
    this.context.count('round entered');
    this.#compare(app, this.#entered, 'is in a round', () => true);
    await app.rest(random.nextInt(500));
    if (random.chance(0.1)) {
      await round.close();
      return;
    }
    await round.leave();
    this.context.count('round left');
    this.#compare(app, this.#left, 'has ended a round', ({ overAt }, until) => (overAt ?? Infinity) <= until);
  }

  /** A member must not see more entries or exits than its parties really had. */
  #compare(
    app: RecipeProcess,
    seen: Map<string, number>,
    what: string,
    happened: (round: StoredRound, until: number) => boolean,
  ): void {
    const { name: member } = app.member;
    const times = (seen.get(member) ?? 0) + 1;
    seen.set(member, times);
    this.context.whenRecorded(app, (until) => {
      const rounds = this.#rounds.filter((round) => round.revision <= until && happened(round, until));
      const parties = rounds.flatMap(({ members }) => [...members.values()]).filter((each) => each === member);
      if (times > parties.length)
        this.context.report(`round: ${member} ${what} for the ${times}. time by ${until}, it was in ${parties.length}`);
    });
  }

  /** @returns the parties that enter a round with this event */
  #shown(revision: number, event: RawEvent): readonly number[] {
    const change = changeOf(event, revision);
    if (!change.key.startsWith(area)) return [];
    const id = change.key.slice(area.length);
    if (change.value !== undefined) {
      const { member, data } = JSON.parse(change.value) as StoredTicket & { readonly data?: number };
      this.#present.set(id, { token: change.createRevision, member });
      return data === undefined ? [] : [change.createRevision];
    }
    const gone = this.#present.get(id);
    this.#present.delete(id);
    for (const round of this.#rounds) {
      if (gone === undefined || !round.inside.delete(gone.token) || round.inside.size > 0) continue;
      round.overAt = revision;
    }
    return [];
  }

  #begin(revision: number, tokens: readonly number[]): void {
    const present = new Map([...this.#present.values()].map(({ token, member }) => [token, member]));
    const missing = tokens.filter((token) => !present.has(token));
    if (tokens.length !== count || missing.length > 0)
      this.context.report(`round: one begins at ${revision} with ${tokens.join(', ')}, without ${missing.join(', ')}`);
    const before = this.#rounds.at(-1);
    if (before !== undefined && before.overAt === undefined)
      this.context.report(`round: one begins at ${revision} while that of ${before.revision} goes on`);
    const members = new Map(tokens.map((token) => [token, present.get(token) ?? '']));
    this.#rounds.push({ revision, members, inside: new Set(tokens) });
  }
}
