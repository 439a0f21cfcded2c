import type { VNode } from 'preact';

const storageKey = 'coterie-console-theme';
const root = document.documentElement;

/** Browsers refuse storage when the user blocks site data. The choice then lasts until a reload. */
function withStorage(use: (storage: Storage) => void): void {
  try {
    use(localStorage);
  } catch {
    return;
  }
}

withStorage((storage) => (root.dataset['theme'] = storage.getItem(storageKey) ?? ''));

/** Switches between light and dark. Switching back to the system's theme follows the system again. */
function toggle(): void {
  const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
  const theme = root.dataset['theme'] === other ? '' : other;
  root.dataset['theme'] = theme;
  withStorage((storage) => storage.setItem(storageKey, theme));
}

export function ThemeButton(): VNode {
  return (
    <button class="icon" aria-label="Switch between light and dark" title="Light or dark" onClick={toggle}>
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <circle cx="8" cy="8" r="6.5" fill="none" stroke="currentColor" stroke-width="1.5" />
        <path d="M8 1.5a6.5 6.5 0 0 1 0 13z" fill="currentColor" />
      </svg>
    </button>
  );
}
