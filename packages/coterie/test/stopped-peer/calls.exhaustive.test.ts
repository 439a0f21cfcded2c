import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import * as recipes from '@coterie/recipes';
import { afterAll, describe, expect, test } from 'vitest';
import { createLocks, type CoterieError, type Kv, type Peer, type PeerClosed } from '../../src/index.js';
import { calls, peerCalls, pendingOutcomes, rules, type End, type Row, type Rule } from './calls.js';
import { openScene, stops, type HandleKind, type Scene, type Stop } from './stops.js';
import { lasting, subjectsOn } from './subjects.js';

/** A hang margin. */
const settleMs = 30_000;

type When = 'before' | 'during' | 'after';

/** One call of the table, on one view. */
interface Call {
  /** Its row in the table. */
  readonly method: string;
  readonly name: string;
  readonly rule: Rule;
  readonly start: () => unknown;
}

interface Cell {
  readonly method: string;
  readonly name: string;
  readonly rule: Rule;
  readonly when: When;
  end: string;
  outcome?: string | undefined;
}

const views: Record<string, (kv: Peer) => Promise<Kv>> = {
  root: (kv) => Promise.resolve(kv),
  namespace: (kv) => Promise.resolve(kv.namespace('tenant/')),
  lock: async (kv) => (await createLocks(kv.namespace('fenced/'), lasting).mutex('fence').acquire()).kv,
};

function callsOn<S>(subjects: S, table: Record<string, Row<S>>, view: string): Call[] {
  return Object.entries(table).map(([name, [rule, start]]) => ({
    method: name,
    name: `${name} (${view})`,
    rule: rules[rule],
    start: () => start(subjects),
  }));
}

async function callsOf({ kv, dir }: Scene, isPeer: boolean, effect: Stop['effect']): Promise<Call[]> {
  // Closing releases the lock, so its view then has errors of its own.
  const used = Object.entries(views).filter(([name]) => name !== 'lock' || effect === 'failed');
  const ofViews = used.map(async ([name, viewOf]) => {
    fs.mkdirSync(`${dir}/${name}`);
    const view = await viewOf(kv);
    // A lock's view always refuses to publish.
    const rows = Object.entries(calls).filter(([call]) => name !== 'lock' || call !== 'kv.publish');
    return callsOn(await subjectsOn(view, `${dir}/${name}`), Object.fromEntries(rows), name);
  });
  return [...(await Promise.all(ofViews)).flat(), ...(isPeer ? callsOn(kv, peerCalls, 'peer') : [])];
}

function begin({ method, name, rule, start }: Call, when: When): Cell {
  const cell: Cell = { method, name: `${name}, ${when}`, rule, when, end: 'pending' };
  void new Promise((resolve) => resolve(start())).then(
    () => (cell.end = 'resolved'),
    (error: unknown) => {
      const { code, outcome } = error as Partial<CoterieError>;
      cell.end = code ?? String(error);
      cell.outcome = outcome;
    },
  );
  return cell;
}

/** It reads on a timer, so one of its reads can race with the failure however early it began. */
const polling = 'gray.autoRollback';

/** The ends that the rule allows. A call that races with the stop may count as earlier or later. */
function allowed({ method, rule, when }: Cell, effect: 'failed' | 'closed'): End[] {
  const { before, after } = rule[effect];
  if (when === 'after') return [after];
  if (when === 'before' && !(method === polling && effect === 'failed')) return [before];
  // A read that is pending when the disk fails gets ERR_CLOSED, which ends a listener as closing does.
  return before === 'pending' ? [before, 'resolved'] : [before, after];
}

/** Waits until every cell has an allowed end, or a wrong one that is final. */
async function expectEnds(scene: Scene, cells: readonly Cell[], ends: (cell: Cell) => readonly string[]) {
  const wrong = (): Cell[] => cells.filter((cell) => !ends(cell).includes(cell.end));
  const untilMs = Date.now() + settleMs;
  do await scene.pass(200);
  while (wrong().some(({ end }) => end === 'pending') && Date.now() < untilMs);
  expect(wrong().map((cell) => `${cell.name}: ${cell.end}, not ${ends(cell).join(' or ')}`)).toEqual([]);
}

/** A write that was pending may still apply, so its caller must not be told to repeat it. */
function expectOutcomes(cells: readonly Cell[]): void {
  const writes = cells.filter(({ rule }) => rule === rules.write);
  const wrong = writes.filter(({ when, outcome }) => outcome !== (when === 'after' ? 'not-applied' : 'unknown'));
  expect(wrong.map(({ name, outcome }) => `${name}: ${outcome}`)).toEqual([]);
}

/** The outcomes that a wait may report. One that races with the stop may be at any of its steps. */
function outcomesOf({ method, when }: Cell): (string | undefined)[] {
  const pending = pendingOutcomes[method];
  if (when === 'before') return [pending];
  if (pending === undefined) return [undefined, 'not-applied', 'unknown'];
  return when === 'after' ? ['not-applied'] : ['not-applied', 'unknown'];
}

function expectWaitOutcomes(cells: readonly Cell[]): void {
  const waits = cells.filter(({ method, rule }) => rule === rules.wait || method in pendingOutcomes);
  const wrong = waits.filter((cell) => !outcomesOf(cell).includes(cell.outcome));
  expect(wrong.map(({ name, outcome }) => `${name}: ${outcome}`)).toEqual([]);
}

async function check(kind: HandleKind, { effect, prepare, run, alsoRejects }: Stop): Promise<void> {
  await using scene = await openScene(kind);
  const all = await callsOf(scene, kind !== 'client' && kind !== 'shared host', effect);
  const blocking = all.filter(({ rule }) => rule.blocks);
  const cells = blocking.map((call) => begin(call, 'before'));
  // A wait takes a few round trips before it blocks.
  for (let step = 0; step < 10; step++) await scene.kv.put('step', '');
  await expectEnds(scene, cells, () => ['pending']);

  await prepare?.(scene);
  // Some requests use up their subject, so each is made once.
  const requests = all.filter(({ rule }) => !rule.blocks);
  // A write that waited behind an update or an expire would never be sent, and so have another outcome.
  requests.sort((a, b) => Number(b.rule === rules.write) - Number(a.rule === rules.write));
  if (prepare !== undefined) cells.push(...requests.map((call) => begin(call, 'before')));
  await run(scene, () => {
    if (effect === 'failed') cells.push(...blocking.map((call) => begin(call, 'during')));
  });

  if (effect === 'survives') {
    await scene.pass(3_000);
    const waits = cells.filter(({ rule }) => rule === rules.wait || rule === rules.listener || rule === rules.worker);
    await expectEnds(scene, waits, () => ['pending']);
  } else {
    let stopped: PeerClosed | undefined;
    void scene.kv.closed.then((closed) => (stopped = closed));
    while (stopped === undefined) await scene.pass(50);
    const { error } = stopped;
    expect(error !== undefined).toBe(effect === 'failed');
    cells.push(...(prepare === undefined ? all : blocking).map((call) => begin(call, 'after')));
    const codesOf = (end: End): string[] =>
      end === 'cause' ? [error!.code] : end === 'ERR_CLOSED' && alsoRejects ? [end, alsoRejects] : [end];
    await expectEnds(scene, cells, (cell) => allowed(cell, effect).flatMap(codesOf));
    expectWaitOutcomes(effect === 'failed' ? cells : cells.filter(({ when }) => when === 'before'));
    if (effect === 'failed') expectOutcomes(cells);
  }

  // The session of a wait for a lock may expire during an outage.
  const left = cells.filter(({ end }) => end === 'pending');
  await scene.kv.close();
  await expectEnds(scene, left, ({ rule }) => [
    rule.closed.before,
    ...(rule === rules.acquire ? ['ERR_LOCK_LOST'] : []),
  ]);
}

const timers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;

// Vitest fails the run if a rejection is unhandled.
describe.concurrent('each call ends as its rule says', () => {
  const timersBefore = timers();
  afterAll(async () => {
    // A loop may still be in its last pause.
    for (let ms = 0; ms < settleMs && timers() > timersBefore; ms += 100) await sleep(100);
    expect(timers()).toBeLessThanOrEqual(timersBefore);
  });

  for (const [what, stop] of Object.entries(stops))
    for (const kind of stop.handles) test(`if a ${kind} ${what}`, () => check(kind, stop), 180_000);
});

test('the table has objects of every recipe', () => {
  const source = fs.readFileSync(new URL('subjects.ts', import.meta.url), 'utf8');
  const missing = Object.keys(recipes).filter((name) => name.startsWith('create') && !source.includes(`.${name}(`));
  // It only serves what `namespace.follow` returns.
  expect(missing).toEqual(['createConfigHandler']);
});
