import type { VNode } from 'preact';
import type { Cluster, Member, Quota, SessionUser } from '../../src/protocol.js';
import { act, useRead } from '../api.js';
import { count, duration, sentence, size, time } from '../format.js';
import { Chart } from '../parts/chart.js';
import { ask } from '../parts/dialog.js';
import { Card, Facts, Heading } from '../parts/layout.js';
import { Badge, Empty, Loaded, Notice } from '../parts/states.js';
import { RowButton, Table, type Columns } from '../parts/table.js';

export function ClusterView({ user }: { user: SessionUser }): VNode {
  const live = useRead('cluster', {}, { everyMs: 400, paced: false });
  return (
    <>
      <Heading title="Cluster">
        {user.readsAll && (
          <a class="button" href="console-api/backup" download>
            Download backup
          </a>
        )}
      </Heading>
      <Loaded live={live}>{(cluster) => <Overview cluster={cluster} user={user} />}</Loaded>
    </>
  );
}

function Overview({ cluster, user }: { cluster: Cluster; user: SessionUser }): VNode {
  const { leader, members, term, revision, quotas, problems, samples, backups, now } = cluster;
  const voters = members.filter(({ role }) => role !== 'learner');
  const healthy = `${voters.filter((each) => each.healthy).length} of ${voters.length}`;
  const lastBackup = backups.lastAt === 0 ? 'none yet' : `${duration(Math.max(0, now - backups.lastAt))} ago`;
  return (
    <>
      <div class="figures">
        <Facts
          facts={{
            Leader: leader ?? 'none',
            'Healthy voters': healthy,
            Term: count(term),
            Revision: count(revision),
            ...(backups.dueAt > 0 && { 'Last backup': lastBackup }),
          }}
        />
      </div>
      <Card title="Members">
        <Table
          rows={members}
          columns={memberColumns(cluster, user)}
          idOf={({ name, url }) => name + url}
          empty="No members yet: the cluster has not formed."
        />
      </Card>
      {quotas.length > 0 && (
        <Card title="Quotas">
          <Table rows={quotas} columns={quotaColumns} idOf={({ prefix }) => prefix} empty="" />
        </Card>
      )}
      <div class="columns">
        <Card title="Leader changes">
          <Timeline cluster={cluster} />
        </Card>
        <Card title="Problems">
          {problems.length === 0 && <Empty>No problems. Every member responds.</Empty>}
          {problems.map(({ title, remedy }) => (
            <Notice tone="warn" title={`${title}.`}>
              {sentence(remedy)}
            </Notice>
          ))}
        </Card>
        <Card title="Throughput">
          <Chart
            samples={samples}
            series={{ writes: 'Writes, cluster', reads: `Reads, on ${cluster.name}` }}
            unit="/s"
          />
        </Card>
        <Card title="Commit latency">
          <Chart samples={samples} series={{ meanMs: 'Mean', p99Ms: '99th percentile' }} unit="ms" />
        </Card>
      </div>
    </>
  );
}

const unknown = (): VNode => (
  <span class="muted" title="The member does not answer.">
    unknown
  </span>
);
const share = (used: number, bytes: number): string => `${Math.floor((100 * used) / Math.max(1, bytes))} %`;

const quotaColumns: Columns<Quota> = {
  Prefix: ({ prefix }) => (prefix === '' ? 'The whole store' : <code>{prefix}</code>),
  Used: ({ used, bytes, counting }) => `${size(used)} (${counting ? 'still counting' : share(used, bytes)})`,
  Limit: ({ bytes }) => size(bytes),
};

function memberColumns(cluster: Cluster, { manages, readsAll }: SessionUser): Columns<Member> {
  const quota = cluster.quotas.find(({ prefix }) => prefix === '');
  return {
    Name: ({ name, url }) => (
      <>
        <strong>{name}</strong> {name === cluster.name && <span class="muted">(serves this page)</span>}
        <code class="detail">{url}</code>
      </>
    ),
    Role: ({ role }) => <Badge tone={role === 'leader' ? 'accent' : 'plain'}>{role}</Badge>,
    Health: ({ healthy, joining }) => (
      <Badge tone={joining ? 'warn' : healthy ? 'good' : 'bad'}>
        {joining ? 'joining' : healthy ? 'healthy' : 'unreachable'}
      </Badge>
    ),
    Zone: ({ zone }) => zone ?? '–',
    // A new leader counts the whole log for a member that it has not heard from.
    Lag: ({ lag, healthy }) =>
      lag === undefined || !healthy ? '–' : `${count(lag)} ${lag === 1 ? 'entry' : 'entries'}`,
    Version: ({ version }) => version ?? unknown(),
    ...(readsAll && {
      Data: ({ liveBytes }: Member) =>
        liveBytes === undefined ? (
          unknown()
        ) : (
          <>
            {size(liveBytes)}
            {quota && <small class="detail">{share(liveBytes, quota.bytes)} of quota</small>}
          </>
        ),
    }),
    ...(manages &&
      cluster.members.length > 1 && {
        Actions: (member: Member) => <MemberActions member={member} self={cluster.name} />,
      }),
  };
}

const memberChanges = {
  transfer: ['Make leader', 'Writes pause briefly while leadership moves to this member.', 'leads now'],
  promote: ['Promote', 'It becomes a voter, and counts toward the quorum.', 'is a voter now'],
  demote: ['Demote', 'It becomes a learner: it keeps its data, but no longer votes.', 'is a learner now'],
  remove: ['Remove', 'It leaves the cluster and stops. Its data directory cannot be used again.', 'was removed'],
} as const;

function MemberActions({ member: { name, role, healthy }, self }: { member: Member; self: string }): VNode {
  const button = (change: keyof typeof memberChanges): VNode => {
    const [label, effect, result] = memberChanges[change];
    const title = change === 'transfer' ? `Make ${name} the leader` : `${label} ${name}`;
    const danger = change === 'remove';
    const body = (
      <p>
        {effect} {danger && name === self && 'This page is served by it, and will stop working.'}
      </p>
    );
    const run = () => act(change, { name });
    const onClick = (): void => ask(`${title}?`, { body, confirm: label, danger, done: `${name} ${result}.`, run });
    return <RowButton key={change} label={label} row={name} danger={danger} onClick={onClick} />;
  };
  return (
    <div class="actions">
      {role === 'voter' && healthy && button('transfer')}
      {button(role === 'learner' ? 'promote' : 'demote')}
      {button('remove')}
    </div>
  );
}

const periodsShown = 5;
const memberColors = 4;

function Timeline({ cluster: { leaders, now, members, name } }: { cluster: Cluster }): VNode {
  if (leaders.length === 0) return <Empty>No leader has been elected yet.</Empty>;
  const periods = leaders.map((change, at) => ({
    ...change,
    ms: Math.max(0, (leaders[at + 1]?.at ?? now) - change.at),
  }));
  const totalMs = periods.reduce((sum, { ms }) => sum + ms, 1);
  const colorOf = (leader: string | undefined): string =>
    leader === undefined ? 'leaderless' : `member-${members.findIndex((each) => each.name === leader) % memberColors}`;
  return (
    <>
      <div class="timeline" role="img" aria-label={`Leaders that ${name} has seen since ${time(leaders[0]!.at)}`}>
        {periods.map(({ leader, ms, at }) => (
          <span
            class={colorOf(leader)}
            style={{ flexGrow: (1000 * ms) / totalMs }}
            title={`${leader ?? 'No leader'}, from ${time(at)}`}
          />
        ))}
      </div>
      <ol class="periods">
        {periods
          .slice(-periodsShown)
          .reverse()
          .map(({ leader, at, term, ms }, age) => (
            <li>
              <span class={`dot ${colorOf(leader)}`} />
              <span>
                {leader === undefined ? (
                  'No leader'
                ) : (
                  <>
                    <strong>{leader}</strong> {age === 0 ? 'leads' : 'led'} in term {term}
                  </>
                )}
              </span>
              <span class="muted">
                {time(at)}, for {duration(ms)}
              </span>
            </li>
          ))}
      </ol>
    </>
  );
}
