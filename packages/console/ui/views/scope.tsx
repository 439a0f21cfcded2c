import type { VNode } from 'preact';
import type { SessionUser } from '../../src/protocol.js';
import { Search } from '../parts/layout.js';

/** The key prefixes of the user's roles. The root is `''`. */
export const scopesOf = ({ prefixes }: SessionUser): string[] => [
  ...new Set(prefixes.map((prefix) => prefix.replace(/~(recipes|config).*/s, ''))),
];

/** Selects the `kv.namespace()` whose recipes are shown. It suggests the prefixes of the user's roles. */
export function ScopeField({
  scope,
  user,
  onChange,
}: {
  scope: string;
  user: SessionUser;
  onChange: (scope: string) => void;
}): VNode {
  return (
    <div class="scope">
      <Search label="Key prefix" value={scope} options={scopesOf(user).filter(Boolean)} onSubmit={onChange} />
      <small class="detail">
        If the application uses <code>peer.namespace('billing/')</code>, enter <code>billing/</code>.
      </small>
    </div>
  );
}
