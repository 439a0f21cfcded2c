import { statusOf, type Member } from '../cluster.mjs';
import { run, until } from '@coterie/test-support/programs';
import type { Tour } from './tour.js';

const etcdctl = (tour: Tour, line: string, endpoints = tour.cluster.url): string[] => [
  ...['etcdctl', `--endpoints=${endpoints}`, '--dial-timeout=20s', '--command-timeout=20s'],
  ...line.split(' '),
];

async function runAll(tour: Tour, lines: readonly string[]): Promise<void> {
  for (const line of lines) await tour.run(etcdctl(tour, line));
}

/** The part of the tour that each feature needs. They run in order, on one cluster. */
export async function etcdctlTour(tour: Tour): Promise<void> {
  for (const part of [keys, transactions, watches, leases, locks, elections, compaction, members, leadership]) {
    await part(tour);
  }
}

async function keys(tour: Tour): Promise<void> {
  await tour.run(etcdctl(tour, 'put from/stdin'), { input: 'two\nlines, ünïcode' });
  await runAll(tour, [
    ...['put k/b 3', 'put k/c 1', 'put k/a 2', 'put k/b 4 --prev-kv', 'put l 5 -w json', 'put k/c --ignore-value'],
    ...['put k/c 0 --ignore-lease', 'put missing --ignore-value', 'put k/a 1 --lease=1234', 'put  empty-key'],
    ...['get k/a', 'get missing -w json', 'get from/stdin', 'get k/a k/c', 'get k/ --prefix -w json'],
    ...['get k/b --from-key', 'get  --prefix --keys-only', 'get k/ --prefix --print-value-only', 'get k/a --hex'],
    ...['get k/ --prefix --limit=2 -w fields', 'get k/a --consistency=s'],
    ...['get k/b --rev=3', 'get k/b --rev=1000', 'get k/ --prefix --order=DESCEND'],
    ...['CREATE', 'MODIFY', 'VALUE', 'VERSION', 'KEY'].map((by) => `get k/ --prefix --sort-by=${by} --limit=2`),
    ...['del missing', 'del l --prev-kv', 'del from/ --prefix -w json', 'put z 1', 'del y --from-key', 'del k/a k/b'],
  ]);
}

async function transactions(tour: Tour): Promise<void> {
  const inputs = [
    'value("k/b") = "4"\nversion("k/b") > "1"\n\nput t 1\nget t\ndel k/c\n\nget k/b\n\n',
    'mod("t") < "3"\n\nput t 2\n\nget k/ --prefix\nput u 1\n\n',
    'create("new") = "0"\nvalue("t") != "2"\n\nput new 1\n\n\n',
    '\nput t 1\nput t 2\n\n\n',
  ];
  for (const input of inputs) await tour.run(etcdctl(tour, 'txn'), { input });
  await tour.run(etcdctl(tour, 'txn -w json'), { input: '\nput t 3\nget t\ndel u\n\n\n' });
}

async function revisionOf(tour: Tour): Promise<number> {
  const { stdout } = await run(etcdctl(tour, 'get any -w json'));
  return (JSON.parse(stdout) as { header: { revision: number } }).header.revision;
}

async function watches(tour: Tour): Promise<void> {
  // From an explicit revision, so that no event depends on when the process has connected.
  const next = (await revisionOf(tour)) + 1;
  const live = tour.start(etcdctl(tour, `watch w/ --prefix --prev-kv --rev=${next}`, tour.cluster.urls[1]));
  await runAll(tour, ['put w/1 a', 'put w/1 b', 'put other x', 'del w/1', 'put w/2 last']);
  await live.printed('last\n');
  await tour.finish(live, 'SIGTERM');
  const history = tour.start(etcdctl(tour, 'watch k/ w/3 --rev=1'));
  await history.printed('last\n');
  await tour.finish(history, 'SIGTERM');
  const interactive = tour.start(etcdctl(tour, 'watch -i'));
  interactive.child.stdin.write(`watch w/2 --rev=${next}\n`);
  await interactive.printed('last\n');
  interactive.child.stdin.write('progress\n');
  await interactive.printed('progress notify');
  await tour.finish(interactive, 'SIGTERM');
}

async function grant(tour: Tour, seconds: number): Promise<string> {
  const [, id = ''] = (await tour.run(etcdctl(tour, `lease grant ${seconds}`))).split(' ');
  tour.aliasId(BigInt(`0x${id}`), `<lease of ${seconds} s>`);
  return id;
}

async function leases(tour: Tour): Promise<void> {
  const id = await grant(tour, 600);
  await runAll(tour, [`put --lease=${id} mykey myvalue`, 'get mykey -w json', 'lease list']);
  const tidy = (output: string): string => output.replace(/remaining\(5\d\ds\)/, 'remaining(<most>)');
  await tour.run(etcdctl(tour, `lease timetolive ${id} --keys`), { tidy });
  await runAll(tour, [`lease keep-alive ${id} --once`, `lease revoke ${id}`, 'get mykey', `lease revoke ${id}`]);
  await runAll(tour, [`lease timetolive ${id}`, `lease keep-alive ${id} --once`, `lease keep-alive ${id}`]);
  const short = await grant(tour, 4);
  await runAll(tour, [`put --lease=${short} expires soon`]);
  await until('the lease to expire', async () => (await run(etcdctl(tour, 'get expires'))).stdout === '');
  await runAll(tour, ['lease list', 'get expires -w json']);
}

/** Waits until a lock or election has this many keys, and names their leases in order of arrival. */
async function queued(tour: Tour, name: string, count: number): Promise<void> {
  const ids = await until(`${count} keys of ${name}`, async () => {
    const { stdout } = await run(etcdctl(tour, `get ${name}/ --prefix --keys-only --sort-by=CREATE`));
    const found = stdout.split('\n').filter((line) => line !== '');
    return found.length === count ? found.map((key) => key.slice(name.length + 1)) : undefined;
  });
  for (const [i, id] of ids.entries()) tour.aliasId(BigInt(`0x${id}`), `<session ${i + 1}>`);
}

async function locks(tour: Tour): Promise<void> {
  const holder = tour.start(etcdctl(tour, 'lock mutex --ttl=60'));
  await holder.printed('mutex/');
  const waiter = tour.start(etcdctl(tour, 'lock mutex --ttl=60 echo acquired', tour.cluster.urls[2]));
  await queued(tour, 'mutex', 2);
  tour.note(`while the lock is held, the waiter has printed '${waiter.stdout}'`);
  await tour.finish(holder, 'SIGINT');
  await tour.finish(waiter);
  await runAll(tour, ['get mutex/ --prefix -w json']);
}

async function elections(tour: Tour): Promise<void> {
  const first = tour.start(etcdctl(tour, 'elect office one'));
  await first.printed('one\n');
  const observer = tour.start(etcdctl(tour, 'elect office --listen', tour.cluster.urls[1]));
  await observer.printed('one\n');
  const second = tour.start(etcdctl(tour, 'elect office two', tour.cluster.urls[2]));
  await queued(tour, 'office', 2);
  await tour.finish(first, 'SIGINT');
  await Promise.all([second.printed('two\n'), observer.printed('two\n')]);
  await tour.finish(observer, 'SIGINT');
  await tour.finish(second, 'SIGINT');
}

async function compaction(tour: Tour): Promise<void> {
  await runAll(tour, ['compaction 5', 'compaction 5', 'compaction 1000', 'compaction 6 --physical']);
  await runAll(tour, ['get k/b --rev=5', 'get k/b --rev=6', 'watch k/b --rev=2', 'defrag', 'alarm list']);
}

async function members(tour: Tour): Promise<void> {
  const sorted = (output: string): string => tour.masked(output).split('\n').sort().join('\n');
  await until('all client URLs', async () => {
    const { stdout } = await run(etcdctl(tour, 'member list'));
    return tour.cluster.urls.every((url) => stdout.includes(url));
  });
  await tour.run(etcdctl(tour, 'member list'), { tidy: sorted });
  await tour.run(etcdctl(tour, 'endpoint health --cluster'), {
    tidy: (output) => sorted(output.replace(/took = \S+/g, 'took = <time>')),
  });
}

async function leadership(tour: Tour): Promise<void> {
  const [first, second, third] = tour.cluster.members as [Member, Member, Member];
  const move = async (to: Member, endpoints: string): Promise<string[]> =>
    etcdctl(tour, `move-leader ${BigInt((await statusOf(to)).header.member_id).toString(16)}`, endpoints);
  const all = tour.cluster.urls.join();
  // Any member may have won the first election.
  if ((await tour.cluster.leader()) !== first) await run(await move(first, all));
  await tour.run(await move(second, third.url));
  await tour.run(await move(second, all));
  await tour.run(etcdctl(tour, 'move-leader 1234', second.url));
  // Version, size, term and log indexes are each product's own.
  const figures = /\d+\.\d+\.\d+, [\d.]+ [kM]?B, (\w+, \w+), [1-9]\d*, [1-9]\d*, [1-9]\d*/g;
  await tour.run(etcdctl(tour, 'endpoint status', all), {
    tidy: (output) => output.replace(figures, '<version>, <size>, $1, <term>, <index>, <applied>'),
  });
  await runAll(tour, ['put after moving -w json']);
}
