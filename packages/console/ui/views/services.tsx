import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ServiceInstance, SessionUser, Tally } from '../../src/protocol.js';
import { act } from '../api.js';
import { plural } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Card, Choice, Heading, Search } from '../parts/layout.js';
import { Badge, TallyBadges, type Tone } from '../parts/states.js';
import { PagedTable, RowButton, usePages, type Columns } from '../parts/table.js';
import { go, href, type Route } from '../route.js';
import { ScopeField, scopesOf } from './scope.js';

const healthTones = new Map<string, Tone>([
  ['passing', 'good'],
  ['warning', 'warn'],
  ['critical', 'bad'],
  ['draining', 'plain'],
  ['maintenance', 'plain'],
]);
const toneOf = (status: string): Tone => healthTones.get(status) ?? 'plain';

export function ServicesView({ route, user }: { route: Route; user: SessionUser }): VNode {
  const own = scopesOf(user);
  const [scope, service] = [route.param('scope') || (own.length === 1 ? own[0]! : ''), route.param('service')];
  return service === '' ? (
    <>
      <Heading title="Services">
        <ScopeField scope={scope} user={user} onChange={(text) => go('services', { scope: text })} />
      </Heading>
      <Services scope={scope} filter={route.param('filter')} />
    </>
  ) : (
    <>
      <nav class="crumbs" aria-label="Path">
        <a href={href('services', { scope })}>All services</a>
      </nav>
      <Heading title={service} />
      <Instances scope={scope} service={service} />
    </>
  );
}

function Services({ scope, filter }: { scope: string; filter: string }): VNode {
  const columns: Columns<{ name: string; health: Tally }> = {
    Name: ({ name }) => (
      <a href={href('services', { scope, service: name })}>
        <strong>{name}</strong>
      </a>
    ),
    Instances: ({ health }) =>
      (health.partial ? 'over ' : '') +
      plural(
        health.counts.reduce((sum, [, n]) => sum + n, 0),
        'instance',
      ),
    Health: ({ health }) => <TallyBadges tally={health} toneOf={toneOf} />,
  };
  const search = (text: string): void => go('services', { scope, filter: text });
  return (
    <Card title="Registered services" actions={<Search label="Name starts with" value={filter} onSubmit={search} />}>
      <PagedTable
        paging={usePages('services', { scope, filter })}
        columns={columns}
        idOf={({ name }) => name}
        empty={filter === '' ? 'No service has a registered instance.' : 'No name starts with this text.'}
      />
    </Card>
  );
}

const orders = {
  maintenance: [
    'Start maintenance',
    'Callers stop picking it until you end the maintenance or its process restarts.',
    'is in maintenance',
  ],
  resume: ['End maintenance', 'Its health checks decide again whether callers pick it.', 'has left maintenance'],
  deregister: [
    'Deregister',
    'It is removed at once, without a drain. Its process keeps running, and must register it again to get calls.',
    'was deregistered',
  ],
} as const;

function InstanceActions(props: { scope: string; service: string; instance: ServiceInstance }): VNode {
  const { scope, service, instance } = props;
  const { id, held, status } = instance;
  const button = (order: keyof typeof orders): VNode => {
    const [label, effect, result] = orders[order];
    const danger = order === 'deregister';
    const body = (
      <p>
        <strong>{id}</strong>: {effect}
      </p>
    );
    const run = () => act(order, { scope, service, name: id });
    const onClick = (): void =>
      ask(`${label}?`, { body, confirm: label, danger, done: `The instance ${result}.`, run });
    return <RowButton key={order} label={label} row={id} danger={danger} onClick={onClick} />;
  };
  return (
    <div class="actions">
      {status !== 'draining' && button(held ? 'resume' : 'maintenance')}
      {button('deregister')}
    </div>
  );
}

function Instances({ scope, service }: { scope: string; service: string }): VNode {
  const [status, setStatus] = useState('');
  const paging = usePages('instances', { scope, service, status });
  const columns: Columns<ServiceInstance> = {
    Instance: ({ id, url }) => (
      <>
        <strong>{id}</strong>
        <code class="detail">{url}</code>
      </>
    ),
    Health: ({ status, reason }) => (
      <>
        <Badge tone={toneOf(status)}>{status}</Badge>
        {status !== 'passing' && status !== 'draining' && (
          <small class="detail">{reason || 'its process reports no reason'}</small>
        )}
      </>
    ),
    Zone: ({ zone }) => zone || '–',
    Version: ({ version }) => version || '–',
    Weight: ({ weight }) => weight,
    ...(paging.live.data?.writable === true && {
      Actions: (instance: ServiceInstance) => <InstanceActions scope={scope} service={service} instance={instance} />,
    }),
  };
  return (
    <Card
      title="Instances"
      actions={<Choice label="Health" value={status} options={[...healthTones.keys()]} onChange={setStatus} />}
    >
      <PagedTable
        paging={paging}
        columns={columns}
        idOf={({ id }) => id}
        empty={status === '' ? 'This service has no instances.' : 'No instance has this health.'}
      />
    </Card>
  );
}
