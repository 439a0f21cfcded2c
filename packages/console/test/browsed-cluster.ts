import fs from 'node:fs';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { connect } from 'coterie';
import type { Browser } from 'playwright-core';
import { expect } from 'vitest';
import { start, type Running } from '../../cli/test/command.js';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import { launch, Tab } from './browser.js';
import { clients, secrets } from './served-console.js';

const names = ['a', 'b', 'c'];

/** Three `coterie serve` processes with consoles, and a browser that opens them. */
export function browsedCluster() {
  const folder = temporaryDirectory();
  const members = new Map<string, Running>();
  let ports: number[];
  let browser: Browser;

  async function serve(name: string): Promise<void> {
    const own = ['--name', name, '--zone', `zone-${name}`, '--data-dir', path.join(folder, name)];
    const http = ['--console', '--http', `127.0.0.1:${ports[3 + names.indexOf(name)]!}`];
    members.set(name, start({}, ['serve', '--config', path.join(folder, 'config.json'), ...own, ...http]));
    expect(await members.get(name)!.saw('/console/')).toContain('is ready');
  }

  async function kill(name: string): Promise<void> {
    members.get(name)!.child.kill('SIGKILL');
    await members.get(name)!.ended;
  }

  const open = (member = 'a'): Promise<Tab> =>
    Tab.open(browser, `http://127.0.0.1:${ports[3 + names.indexOf(member)]!}/console/`);

  async function signedIn(account: keyof typeof secrets, route: string): Promise<Tab> {
    const tab = await open();
    await tab.signIn(account === 'cluster' ? '' : account, secrets[account]);
    await tab.button('Sign out').waitFor();
    await tab.go(route);
    return tab;
  }

  /** @returns a client with the cluster secret, which the caller closes */
  async function startAll(): ReturnType<typeof connect> {
    ports = await freePorts(6);
    const peers = Object.fromEntries(names.map((name, at) => [name, `ws://127.0.0.1:${ports[at]!}`]));
    fs.writeFileSync(
      path.join(folder, 'config.json'),
      JSON.stringify({ cluster: 'test', secret: secrets.cluster, peers, clients }),
    );
    [browser] = await Promise.all([launch(), ...names.map(serve)]);
    return connect({ urls: Object.values(peers), cluster: { id: 'test', secret: secrets.cluster } });
  }

  async function stopAll(): Promise<void> {
    await browser?.close();
    await Promise.all([...members.keys()].map(kill));
  }

  return { startAll, stopAll, serve, kill, open, signedIn };
}
