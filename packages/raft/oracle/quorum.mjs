// The quorum commands: what index a configuration has committed, and how it has voted.
import { defaultCoreConfig } from '../build/core/config.js';
import { Members } from '../build/core/members.js';
import { emptyConf } from '../build/core/membership.js';
import { valuesOf } from './data-driven.mjs';

/** @typedef {import('./data-driven.mjs').Stanza} Stanza */

export const quorumCommands = ['committed', 'vote'];

const verdicts = { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' };

/** @param {Stanza} stanza */
function readConfiguration(stanza) {
  const incoming = [...new Set((valuesOf(stanza, 'cfg') ?? []).map(Number))];
  const second = valuesOf(stanza, 'cfgj');
  const outgoing = second?.[0] === 'zero' ? [] : [...new Set((second ?? []).map(Number))];
  return { incoming, outgoing, joint: second !== undefined, ids: [...new Set([...incoming, ...outgoing])] };
}

/**
 * Values stand in the order of the voters of both halves, each once; "_" is none.
 * @param {number[]} ids
 * @param {string[]} values
 */
function assign(ids, values) {
  if (ids.length !== values.length) throw new Error(`${values.length} values for ${ids.length} voters`);
  return new Map(ids.flatMap((id, i) => (values[i] === '_' ? [] : [[id, values[i] ?? '']])));
}

/**
 * A row per voter, whose bar has one "x" for each voter with a lower index. "?" marks an unknown index.
 * @param {number[]} voters
 * @param {Map<number, number>} known
 */
function chart(voters, known) {
  if (voters.length === 0) return '<empty majority quorum>';
  const indexOf = (/** @type {number} */ id) => known.get(id) ?? 0;
  /** @type {(bar: string, index: string) => string} */
  const columns = (bar, index) => bar.padEnd(voters.length + 2) + index.padStart(5);
  const rows = voters
    .toSorted((a, b) => a - b)
    .map((id) => {
      const lower = voters.filter((other) => indexOf(other) < indexOf(id));
      const bar = known.has(id) ? `${'x'.repeat(lower.length)}>` : '?';
      return `${columns(bar, String(indexOf(id)))}    (id=${id})\n`;
    });
  return `${columns('', 'idx')}\n${rows.join('')}`;
}

/**
 * Asks a configuration with these two voter sets, in both orders.
 *
 * @template T
 * @param {number[]} one
 * @param {number[]} other
 * @param {(members: Members) => T} question
 */
function ask(one, other, question) {
  /** @type {(voters: number[], votersOutgoing: number[]) => T} */
  const answerOf = (voters, votersOutgoing) => {
    const members = new Members(defaultCoreConfig);
    members.switchTo({ ...emptyConf, voters, votersOutgoing }, 1);
    return question(members);
  };
  const answer = answerOf(one, other);
  if (answer !== answerOf(other, one)) throw new Error('the halves of a joint configuration are not equal');
  return answer;
}

/** @param {Stanza} stanza @returns {string} */
function run(stanza) {
  const { incoming, outgoing, joint, ids } = readConfiguration(stanza);
  if (stanza.command === 'vote') {
    const votes = assign(ids, valuesOf(stanza, 'votes') ?? []);
    return ask(incoming, outgoing, (members) => {
      for (const member of members.all)
        if (votes.has(member.id)) member.vote = votes.get(member.id) === 'y' ? 'granted' : 'rejected';
      return verdicts[members.voteResult()];
    });
  }
  const known = new Map([...assign(ids, valuesOf(stanza, 'idx') ?? [])].map(([id, text]) => [id, Number(text)]));
  const index = ask(incoming, outgoing, (members) => {
    for (const member of members.all) member.match = known.get(member.id) ?? 0;
    return members.quorumIndex();
  });
  return `${chart(joint ? ids : incoming, known)}${Number.isFinite(index) ? index : '∞'}`;
}

/** @returns {(stanza: Stanza) => string} */
export function quorumRunner() {
  return run;
}
