import { CoterieError } from '@coterie/errors';
import type { Members, PeerStatus } from '@coterie/peer';
import { monotonicNow, pause } from '@coterie/system';
import type { Call, Command } from './command.js';
import { exitCodes, fail } from './errors.js';
import { duration } from './quantities.js';
import { whyNotStop } from './stop-check.js';
import { voterReports } from './voter-reports.js';

/** The pause between two checks of `can-stop --wait`. */
const recheckMs = 250;

export const list: Command = async ({ out, connect }) => {
  const { client } = await connect();
  for (const member of await client.members.list()) {
    const { name, role = 'voter', healthy, url, lag } = member;
    // Lag comes last, so that scripts written for four columns find theirs in the same places.
    await out.line([name, role, healthy ? 'healthy' : 'silent', url, lag ?? '-'], member);
  }
};

/** A subcommand that changes one member, and then prints its name and the result. */
function changing(result: string, change: (members: Members, name: string, call: Call) => Promise<void>): Command {
  return async (call) => {
    const name = call.operands[0]!;
    const { client } = await call.connect();
    await change(client.members, name, call);
    await call.out.line([name, result], { name, result });
  };
}

export const add: Command = changing('added', (members, name, { operands, options }) =>
  members.add(name, operands[1]!, { learner: options.learner }),
);
export const promote: Command = changing('promoted', (members, name) => members.promote(name));
export const demote: Command = changing('demoted', (members, name) => members.demote(name));
export const update: Command = changing('updated', (members, name, { operands }) =>
  members.update(name, { url: operands[1]! }),
);

/** An unknown name is not an error, so that a retry succeeds. The result tells it apart, because it may be a typo. */
export const remove: Command = async ({ operands, out, connect }) => {
  const name = operands[0]!;
  const { client } = await connect();
  const result = (await client.members.list()).some((member) => member.name === name) ? 'removed' : 'absent';
  await client.members.remove(name);
  await out.line([name, result], { name, result });
};

export const canStop: Command = async ({ operands: [name = ''], options, out, connect }) => {
  const untilMs = monotonicNow() + duration('--wait', options.wait ?? '0s');
  for (;;) {
    try {
      const reason = await whyNotStop((await connect()).client, name, (voters) => voterReports(options, voters));
      if (reason === undefined) break;
      if (monotonicNow() >= untilMs) return fail(`'${name}' cannot stop: ${reason}`);
    } catch (error) {
      if (!(error instanceof CoterieError && error.retryable) || monotonicNow() >= untilMs) throw error;
    }
    await pause(recheckMs);
  }
  await out.line([name, 'can stop'], { name, result: 'can stop' });
  return exitCodes.success;
};

export const transfer: Command = async ({ operands: [to], out, connect }) => {
  const { client } = await connect();
  await client.transferLeadership({ to });
  const leader = to ?? (await client.members.list()).find(({ role }) => role === 'leader')?.name;
  await out.line([leader ?? '-'], { leader });
};

export const status: Command = async ({ out, connect }) => {
  const { client } = await connect();
  const now = (await client.status()) as unknown as PeerStatus;
  const rows: (readonly [string, string | number])[] = [
    ['member', `${now.name} (${now.role}, ${now.state})`],
    ['leader', now.leader ?? 'none'],
    ['members', now.members.map(({ name }) => name).join(', ')],
    ['term', now.term],
    ['revision', now.revision],
    ['log', `committed up to ${now.commitIndex}, applied up to ${now.appliedIndex}`],
    ...now.quotas.map(
      ({ prefix, bytes, used }) =>
        ['quota', `${used} of ${bytes} bytes${prefix === '' ? '' : ` under ${prefix}`}`] as const,
    ),
    ...(now.problems ?? []).map(({ name, message }) => ['problem', `${name}: ${message}`] as const),
  ];
  await out.line([rows.map(([name, value]) => `${name.padEnd(11)} ${value}`).join('\n')], now);
};
