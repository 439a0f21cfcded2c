import type { Command } from './command.js';
import { exitCodes } from './errors.js';
import type { Status } from './quorum.js';

export const members: Command = async ({ out, connect }) => {
  const { client } = await connect();
  const { members: all, leader } = (await client.status()) as unknown as Status;
  for (const member of all) {
    const role = member.name === leader ? 'leader' : member.voter ? 'voter' : 'learner';
    await out.line([member.name, role, member.healthy ? 'healthy' : 'silent', member.url], { ...member, role });
  }
  return exitCodes.success;
};

export const status: Command = async ({ out, connect }) => {
  const { client } = await connect();
  const now = (await client.status()) as unknown as Status;
  const rows: (readonly [string, string | number])[] = [
    ['member', `${now.name} (${now.role}, ${now.state})`],
    ['leader', now.leader ?? 'none'],
    ['members', now.members.map(({ name }) => name).join(', ')],
    ['term', now.term],
    ['revision', now.revision],
    ['log', `committed up to ${now.commitIndex}, applied up to ${now.appliedIndex}`],
    ...(now.quotas ?? []).map(
      ({ prefix, bytes, used }) =>
        ['quota', `${used} of ${bytes} bytes${prefix === '' ? '' : ` under ${prefix}`}`] as const,
    ),
    ...(now.problems ?? []).map(({ name, message }) => ['problem', `${name}: ${message}`] as const),
  ];
  await out.line([rows.map(([name, value]) => `${name.padEnd(11)} ${value}`).join('\n')], now);
  return exitCodes.success;
};
