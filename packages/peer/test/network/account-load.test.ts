import { expect, it } from 'vitest';
import { AccountLoad, ClientReads } from '../../src/clients/client-reads.js';

const connectionOf = (account: AccountLoad): ClientReads => new ClientReads(account, { whyClosed: undefined });
const message = (method: string, request: unknown = null) => ({ kind: 'open', id: 1, method, request });

/** Opens requests until one is refused. @returns the functions that release them */
function fill(connection: ClientReads, method: string): (() => void)[] {
  const releases: (() => void)[] = [];
  expect(() => {
    while (releases.length < 1_000) releases.push(connection.hold(message(method)));
  }).toThrow('limit accountBytes');
  return releases;
}

it('an account that has opened as many watches as accountBytes allows can still make reads', () => {
  const connection = connectionOf(new AccountLoad(4 << 20));
  expect(fill(connection, 'watch').length).toBeGreaterThan(200);
  expect(fill(connection, 'get').length).toBeGreaterThan(20);
});

it.each(['news', 'session', 'status'])(
  "an account at its accountBytes limit may still hold eight small '%s' requests per connection",
  (method) => {
    const account = new AccountLoad(4 << 20);
    const [first, second] = [connectionOf(account), connectionOf(account)];
    fill(first, 'get');
    expect(() => first.hold(message(method, 'x'.repeat(2_000)))).toThrow('limit accountBytes');
    const releases = fill(first, method);
    expect([releases.length, fill(second, method).length]).toEqual([8, 8]);
    releases[0]!();
    expect(fill(first, method)).toHaveLength(1);
  },
);

it('a watch is refused before its first page is read if the page could exceed accountBytes', async () => {
  const connection = connectionOf(new AccountLoad(32 << 20));
  let reads = 0;
  const scan = { next: () => Promise.resolve([{ at: reads++, value: new Uint8Array(1_000_000) }]), close: () => {} };
  const first = () => connection.pages(scan, {}).next();
  for (let at = 0; at < 4; at++) await first();
  await expect(first()).rejects.toThrow('limit accountBytes');
  expect(reads).toBe(4);
});

it('open watches stop reading pages when another page could exceed accountBytes', async () => {
  const connection = connectionOf(new AccountLoad(32 << 20));
  let reads = 0;
  const watches = Array.from({ length: 20 }, () => {
    let pulls = 0;
    const page = () => (pulls++ === 0 ? {} : { at: reads++, value: new Uint8Array(1_000_000) });
    return connection.pages({ next: () => Promise.resolve([page()]), close: () => {} }, {});
  });
  for (const watch of watches) await watch.next();
  for (const watch of watches) await watch.next().catch(() => undefined);
  expect(reads).toBe(4);
});

it("an idle scan is closed if its page exceeds the account's budget, and reopened after that page", async () => {
  const connection = connectionOf(new AccountLoad(4 << 20));
  let open = 0;
  const scan = (page: number) => {
    open++;
    const next = () => Promise.resolve([{ page: page++, value: new Uint8Array(200_000) }]);
    const close = () => {
      open--;
    };
    return { next, close };
  };
  const reopen =
    ({ page }: { page: number }) =>
    () =>
      scan(page + 1);
  const streams = Array.from({ length: 20 }, () => connection.pages(scan(0), { reopen }));
  for (const page of [0, 1, 2]) for (const stream of streams) expect((await stream.next())?.[0]?.page).toBe(page);
  expect(open).toBe(2);
  for (const stream of streams) stream.close();
  expect(open).toBe(0);
});
