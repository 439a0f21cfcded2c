import type * as Console from '@coterie/console';
import type { Peer } from '@coterie/peer';
import { lacks } from '@coterie/test-support/requirements';
import { onTestFinished, test } from 'vitest';
import { chromiumPath, launch, Tab } from './browser.js';
import { listen, openMember, secrets } from './served-console.js';

export const cipher = { keyId: 'k', keys: { k: Buffer.alloc(32, 1) } };
export const browserTest = test.skipIf(lacks({ chromium: chromiumPath !== undefined }));

/** A single member, and a tab that is signed in to its console, until the test ends. */
export async function browsedMember(account: keyof typeof secrets = 'admin'): Promise<{ peer: Peer; tab: Tab }> {
  // Only the built console has the page.
  const built = new URL('../dist/index.js', import.meta.url).href;
  const { createConsole } = (await import(/* @vite-ignore */ built)) as typeof Console;
  const peer = await openMember();
  const browser = await launch();
  onTestFinished(async () => {
    await Promise.all([browser.close(), peer.close()]);
  });
  const tab = await Tab.open(browser, `${await listen(createConsole(peer, { config: { cipher } }))}/`);
  await tab.signIn(account, secrets[account]);
  await tab.button('Sign out').waitFor();
  return { peer, tab };
}
