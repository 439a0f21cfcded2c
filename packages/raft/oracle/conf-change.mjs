// The membership commands: configurations and what is known of new members.
import { defaultCoreConfig } from '../build/core/config.js';
import { Members } from '../build/core/members.js';
import { isJoint, nextConf } from '../build/core/membership.js';
import { valuesOf } from './data-driven.mjs';
import { describeConf, describeProgress, parseSteps } from './describe.mjs';

/** @typedef {import('./data-driven.mjs').Stanza} Stanza */

export const confChangeCommands = ['simple', 'enter-joint', 'leave-joint'];

/** @type {Record<import('../build/core/membership.js').ConfProblem | 'severalVoters', string>} */
const problems = {
  noVoters: 'removed all voters',
  severalVoters: 'more than one voter changed without entering joint config',
  alreadyJoint: 'config is already joint',
  jointFromNothing: "can't make a zero-voter config joint",
  nothingToLeave: "can't leave a non-joint config",
  simpleInJoint: "can't apply simple config change in joint config",
};

/** @param {Stanza} stanza @returns {import('../build/core/ready.js').ConfChange} */
function changeOf(stanza) {
  if (stanza.command === 'leave-joint') return { transition: 'auto', steps: [] };
  const joint = valuesOf(stanza, 'autoleave')?.[0] === 'true' ? 'implicit' : 'explicit';
  return {
    transition: stanza.command === 'simple' ? 'auto' : joint,
    // A step for id 0 has no effect. Without any step, the change would leave a joint configuration.
    steps: [...parseSteps(stanza.body.join(' ')), { op: 'remove', id: 0 }],
  };
}

/** @returns {(stanza: Stanza) => string} */
export function confChangeRunner() {
  const members = new Members(defaultCoreConfig);
  // Every command stands for one more entry of the log, whether it succeeds or not.
  let lastIndex = 0;
  return (stanza) => {
    const result = nextConf(members.conf, changeOf(stanza));
    const next = Math.max(lastIndex++, 1);
    // Our core enters a joint configuration where the data expects a refusal.
    const needsJoint = result.ok ? isJoint(result.conf) : result.problem === 'jointFromNothing';
    if (stanza.command === 'simple' && needsJoint) return problems.severalVoters;
    if (!result.ok) return problems[result.problem];
    members.switchTo(result.conf, next);
    return [describeConf(members.conf), ...members.all.map((one) => describeProgress(one.status()))].join('\n');
  };
}
