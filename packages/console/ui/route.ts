import { useEffect, useState } from 'preact/hooks';
import { listen } from './api.js';

/** The place in the console, stored in the URL's fragment as `#/view?name=value`. */
export interface Route {
  readonly view: string;
  /** A missing parameter is empty. */
  readonly param: (name: string) => string;
}

export function href(view: string, params: Readonly<Record<string, string>> = {}): string {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value !== '')).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}

export function go(view: string, params: Readonly<Record<string, string>>): void {
  location.hash = href(view, params);
}

export function useRoute(): Route {
  const [, setHash] = useState(location.hash);
  useEffect(() => listen(window, 'hashchange', () => setHash(location.hash)), []);
  const [, view = '', query] = /^#\/(\w*)(?:\?(.*))?$/.exec(location.hash) ?? [];
  const params = new URLSearchParams(query);
  return { view, param: (name) => params.get(name) ?? '' };
}
