import type { VNode } from 'preact';
import { useEffect, useErrorBoundary, useState } from 'preact/hooks';
import type { Session, SessionUser, Status } from '../src/protocol.js';
import { apiEvents, listen, post, useRead, type ApiError, type Live } from './api.js';
import { ask, Dialogs } from './parts/dialog.js';
import { Badge, Loaded, Notice } from './parts/states.js';
import { ThemeButton } from './parts/theme.js';
import { href, useRoute, type Route } from './route.js';
import { ClusterView } from './views/cluster.js';
import { setEditor } from './views/config/items.js';
import { ConfigView } from './views/config/namespaces.js';
import { CoordinationView } from './views/coordination.js';
import { KeysView } from './views/keys.js';
import { ServicesView } from './views/services.js';
import { SignIn } from './views/sign-in.js';

const views = [
  { name: 'cluster', title: 'Cluster', View: ClusterView },
  { name: 'keys', title: 'Keys', View: KeysView },
  { name: 'coordination', title: 'Coordination', View: CoordinationView },
  { name: 'services', title: 'Services', View: ServicesView },
  { name: 'config', title: 'Configuration', View: ConfigView },
] as const;

const retryMs = 1_000;

export function App(): VNode {
  const [session, setSession] = useState<Live<Session>>({});
  const load = (): void =>
    void post<Session>('session', {}).then(
      (data) => {
        if (data.user !== undefined) setEditor(data.user.name);
        setSession({ data });
      },
      (error: unknown) => {
        setSession({ error: error as ApiError });
        setTimeout(load, retryMs);
      },
    );
  useEffect(() => {
    load();
    return listen(apiEvents, 'unauthorized', load);
  }, []);
  const { user, access } = session.data ?? {};
  if (user !== undefined) return <Shell user={user} signsOut={access === 'sign-in'} />;
  return (
    <main class="entrance">
      <h1 class="brand">
        <img src="console.svg" alt="" /> Coterie console
      </h1>
      <Loaded live={session}>{(data) => <SignIn session={data} onSignedIn={load} />}</Loaded>
    </main>
  );
}

function Shell({ user, signsOut }: { user: SessionUser; signsOut: boolean }): VNode {
  const route = useRoute();
  const status = useRead('status', {}, { everyMs: 500, timeoutMs: 3_000, paced: false });
  // Services were a tab of Coordination, and bookmarks keep working.
  const view = route.param('tab') === 'services' ? 'services' : route.view;
  const current = views.find(({ name }) => name === view) ?? views[0];
  const cluster = status.data?.clusterId ?? '';
  useEffect(
    () => void (document.title = [current.title, cluster, 'Coterie'].filter(Boolean).join(' · ')),
    [current, cluster],
  );
  // A reload also discards unpublished edits, which the next user must not see.
  const signOut = (): void =>
    void post('sign-out', {}).then(
      () => location.reload(),
      (error: unknown) =>
        ask('Sign-out failed', {
          body: <Notice tone="bad">You are still signed in: {(error as ApiError).message}.</Notice>,
        }),
    );
  return (
    <>
      <header class="top">
        <a class="brand" href={href('cluster')}>
          <img src="console.svg" alt="" /> Coterie <span class="muted">{cluster}</span>
        </a>
        <nav aria-label="Views">
          {views.map(({ name, title }) => (
            <a
              href={href(name, { scope: route.param('scope') })}
              aria-current={name === current.name ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        <div class="account">
          {user.readOnly && <Badge>read-only</Badge>}
          {user.name !== 'anonymous' && <span class="muted user">{user.name}</span>}
          <ThemeButton />
          {signsOut && <button onClick={signOut}>Sign out</button>}
        </div>
      </header>
      <main class={status.error === undefined ? undefined : 'disconnected'}>
        <div role="status" class="banner">
          <Banner status={status} />
        </div>
        <Guarded key={current.name} View={current.View} route={route} user={user} />
        <Dialogs />
      </main>
    </>
  );
}

/** A record that was written by hand can have a form that a view does not expect. */
function Guarded({
  View,
  ...props
}: {
  View: (props: { route: Route; user: SessionUser }) => VNode;
  route: Route;
  user: SessionUser;
}): VNode {
  const [error, retry] = useErrorBoundary() as [unknown, () => void];
  useEffect(() => listen(window, 'hashchange', retry), []);
  if (error === undefined) return <View {...props} />;
  return (
    <Notice tone="bad" title="This view cannot be shown.">
      A stored record has an unexpected form. Inspect it under Keys.
    </Notice>
  );
}

const stateNotices: Readonly<Record<string, readonly [string, string]>> = {
  'no-quorum': ['No quorum.', 'This member has no leader. What you see may be out of date, and changes will fail.'],
  starting: ['Starting.', 'This member is waiting for the others, and has not seen a leader yet.'],
  rebuilding: ['Rebuilding.', 'This member is copying its state from another member.'],
};

function Banner({ status: { data, error } }: { status: Live<Status> }): VNode | null {
  if (error !== undefined) {
    const member = data === undefined ? 'The member' : `Member ${data.name}`;
    return (
      <Notice tone="bad" title="Disconnected.">
        {member} does not answer. This page shows what it last received, and keeps trying to reconnect.
      </Notice>
    );
  }
  if (data === undefined || data.state === 'ready') return null;
  const [title, text] = stateNotices[data.state] ?? [
    'Out of service.',
    `This member's state is '${data.state}'. Open another member's console.`,
  ];
  return (
    <Notice tone="warn" title={title}>
      {text}
    </Notice>
  );
}
