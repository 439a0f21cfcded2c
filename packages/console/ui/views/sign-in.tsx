import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Session } from '../../src/protocol.js';
import { post } from '../api.js';
import { sentence } from '../format.js';
import { Field, fieldsOf } from '../parts/layout.js';
import { Notice } from '../parts/states.js';

export function SignIn({ session, onSignedIn }: { session: Session; onSignedIn: () => void }): VNode {
  const [error, setError] = useState<string>();
  if (session.access !== 'sign-in')
    return (
      <Notice tone="warn" title="No access.">
        Sign in to the application that serves this console, then reload the page.
      </Notice>
    );
  if (!session.secure)
    return (
      <Notice tone="warn" title="Sign-in needs TLS.">
        This connection would send your secret unencrypted. Use an https:// address or a tunnel to localhost, or start
        the console with the insecure option.
      </Notice>
    );
  const submit = async (event: Event): Promise<void> => {
    const field = fieldsOf(event);
    await post('sign-in', { name: field('name').trim(), secret: field('secret') });
    if ((await post<Session>('session', {})).user === undefined) throw new Error('the browser must accept a cookie');
    onSignedIn();
  };
  return (
    <form
      class="card"
      onSubmit={(event) => void submit(event).catch((cause: unknown) => setError((cause as Error).message))}
    >
      <Field label="Account" hint="Leave it empty to use the cluster secret.">
        <input name="name" autocomplete="username" autocapitalize="off" autofocus />
      </Field>
      <Field label="Secret">
        <input name="secret" type="password" autocomplete="current-password" required />
      </Field>
      <div role="alert">{error !== undefined && <Notice tone="bad">{sentence(error)}</Notice>}</div>
      <button class="solid">Sign in</button>
    </form>
  );
}
