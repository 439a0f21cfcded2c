import type { VNode } from 'preact';
import type { Namespace, SessionUser } from '../../../src/protocol.js';
import { useRead } from '../../api.js';
import { time } from '../../format.js';
import { ask } from '../../parts/dialog.js';
import { Card, Field, Heading, Search, Tabs } from '../../parts/layout.js';
import { Badge, Loaded } from '../../parts/states.js';
import { PagedTable, usePages, type Columns } from '../../parts/table.js';
import { go, href, type Route } from '../../route.js';
import { ScopeField } from '../scope.js';
import type { Place } from './changes.js';
import { Audit, Releases } from './history.js';
import { Items } from './items.js';
import { Rollout } from './rollout.js';

export function ConfigView({ route, user }: { route: Route; user: SessionUser }): VNode {
  const [scope, namespace] = [route.param('scope'), route.param('namespace')];
  if (namespace === '') return <Namespaces scope={scope} filter={route.param('filter')} user={user} />;
  return (
    <NamespaceView key={JSON.stringify([scope, namespace])} place={{ scope, namespace }} tab={route.param('tab')} />
  );
}

function Namespaces({ scope, filter, user }: { scope: string; filter: string; user: SessionUser }): VNode {
  const columns: Columns<Namespace & { name: string }> = {
    Namespace: ({ name }) => (
      <a href={href('config', { scope, namespace: name })}>
        <strong>{name}</strong>
      </a>
    ),
    Release: ({ current }) => (current ? <Badge tone="accent">v{current.version}</Badge> : '–'),
    Published: ({ current }) => (current ? `${time(current.at)} by ${current.author}` : '–'),
    'Gray releases': ({ grays }) =>
      grays.length === 0 ? (
        '–'
      ) : (
        <span class="badges">
          {grays.map(({ name }) => (
            <Badge tone="warn">{name}</Badge>
          ))}
        </span>
      ),
    Drafts: ({ drafts }) => drafts.length || '–',
  };
  const create = (): void =>
    ask('New namespace', {
      confirm: 'Continue',
      body: (
        <Field label="Name" hint="For example payments/prod. It is stored with its first release.">
          <input name="name" required autocomplete="off" />
        </Field>
      ),
      run: (field) => go('config', { scope, namespace: field('name') }),
    });
  return (
    <>
      <Heading title="Configuration">
        <ScopeField scope={scope} user={user} onChange={(text) => go('config', { scope: text })} />
        {user.writes && (
          <button class="solid" onClick={create}>
            New namespace
          </button>
        )}
      </Heading>
      <Card
        title="Namespaces"
        actions={
          <Search label="Name starts with" value={filter} onSubmit={(text) => go('config', { scope, filter: text })} />
        }
      >
        <PagedTable
          paging={usePages('namespaces', { scope, filter })}
          columns={columns}
          idOf={({ name }) => name}
          empty={filter === '' ? 'No configuration has been published.' : 'No name starts with this text.'}
        />
      </Card>
    </>
  );
}

const tabs = { items: 'Items', rollout: 'Rollout', releases: 'Releases', audit: 'Audit log' };
const contents = { items: Items, rollout: Rollout, releases: Releases, audit: Audit };

function NamespaceView({ place, tab: asked }: { place: Place; tab: string }): VNode {
  const tab = (Object.keys(tabs).find((each) => each === asked) ?? 'items') as keyof typeof tabs;
  const live = useRead('namespace', place);
  const { current, grays = [] } = live.data ?? {};
  const Content = contents[tab];
  return (
    <>
      <nav class="crumbs" aria-label="Path">
        <a href={href('config', { scope: place.scope })}>All namespaces</a>
      </nav>
      <Heading title={place.namespace}>
        {current && <Badge tone="accent">main: v{current.version}</Badge>}
        {grays.map(({ name, version }) => (
          <Badge tone="warn">
            gray {name}: v{version}
          </Badge>
        ))}
      </Heading>
      <Tabs tabs={tabs} current={tab} hrefOf={(each) => href('config', { ...place, tab: each })} />
      <Loaded live={live}>{(info) => <Content place={place} info={info} />}</Loaded>
    </>
  );
}
