import type { Tour } from './tour.js';

const key = (text: string): { key: string } => ({ key: btoa(text) });
const pair = (name: string, value: string): object => ({ ...key(name), value: btoa(value) });
const prefix = { ...key('k/'), range_end: btoa('k0') };

function curl(tour: Tour, path: string, body: object | string, method = 'POST'): string[] {
  const data = typeof body === 'string' ? body : JSON.stringify(body);
  return ['curl', '-sSN', '-w', '\\n%{http_code}', '-X', method, `${tour.cluster.url}${path}`, '-d', data];
}

/** The line break after a JSON document is not part of the API. */
const trimmed = (output: string): string => output.replace(/\n+/g, '\n');

/** Calls the JSON API and returns the first document of the response. */
async function call(tour: Tour, path: string, body: object | string, tidy = trimmed): Promise<unknown> {
  const output = await tour.run(curl(tour, `/v3/${path}`, body), { tidy: (text) => trimmed(tidy(text)) });
  return output.startsWith('{') ? JSON.parse(output.split('\n')[0]!) : undefined;
}

/** The JSON API, as a shell script uses it. */
export async function curlTour(tour: Tour): Promise<void> {
  for (const part of [keys, transactions, leases, watches, queues, errors, cluster]) await part(tour);
}

async function keys(tour: Tour): Promise<void> {
  await call(tour, 'kv/range', key('nothing yet'));
  await call(tour, 'kv/put', '{"key":"Zm9v","value":"YmFy"}');
  await call(tour, 'kv/put', pair('k/a', '2'));
  await call(tour, 'kv/put', key('k/empty'));
  await call(tour, 'kv/put', pair('k/b', '\xfb\xff\xfe'));
  await call(tour, 'kv/put', { ...pair('k/a', '3'), prev_kv: true });
  await call(tour, 'kv/range', key('foo'));
  await call(tour, 'kv/range', { ...prefix, limit: 2 });
  await call(tour, 'kv/range', { ...prefix, limit: '1', sort_order: 'DESCEND', sort_target: 'MOD', keys_only: true });
  await call(tour, 'kv/range', { ...prefix, sort_order: 2, sort_target: 4, min_mod_revision: '5' });
  await call(tour, 'kv/range', { ...prefix, count_only: true, revision: 4, unknown_field: 1 });
  await call(tour, 'kv/deleterange', { ...key('k/empty'), prev_kv: true });
  await call(tour, 'kv/deleterange', key('missing'));
  await tour.run(curl(tour, '/v3beta/kv/range', key('foo')), { tidy: trimmed });
}

async function transactions(tour: Tour): Promise<void> {
  const absent = { ...key('t'), target: 'CREATE', result: 'EQUAL', create_revision: '0' };
  const create = { compare: [absent], success: [{ request_put: pair('t', '1') }] };
  await call(tour, 'kv/txn', create);
  await call(tour, 'kv/txn', { ...create, failure: [{ request_range: key('t') }] });
  await call(tour, 'kv/txn', {
    ...create,
    failure: [{ request_txn: { success: [{ request_delete_range: key('t') }] } }],
  });
  await call(tour, 'kv/txn', {
    compare: [{ ...pair('foo', 'bar'), target: 'VALUE' }],
    success: [{ requestPut: pair('t', '2') }, { requestRange: key('t') }],
  });
  await call(tour, 'kv/txn', {});
}

async function leases(tour: Tour): Promise<void> {
  const { ID } = (await call(tour, 'lease/grant', { TTL: 600 })) as { ID: string };
  tour.aliasId(BigInt(ID), '<lease>');
  // As a bare number, which JSON.parse would round if it were above 2^53.
  await call(tour, 'kv/put', `{"key":"Zm9v","value":"YmFy","lease":${ID}}`);
  await call(tour, 'kv/range', key('foo'));
  const remaining = (output: string): string => output.replace(/"TTL":"5\d\d"/, '"TTL":"<most>"');
  for (const path of ['lease/timetolive', 'kv/lease/timetolive']) await call(tour, path, { ID, keys: true }, remaining);
  await call(tour, 'lease/keepalive', { ID });
  await call(tour, 'lease/leases', '');
  await call(tour, 'lease/revoke', { ID });
  for (const path of ['lease/keepalive', 'lease/timetolive', 'kv/lease/revoke']) await call(tour, path, { ID });
  await call(tour, 'lease/grant', { TTL: 600, ID: 77 });
  await call(tour, 'lease/grant', { TTL: 600, ID: 77 });
}

async function watches(tour: Tour): Promise<void> {
  const watch = (request: object): ReturnType<Tour['start']> =>
    tour.start(curl(tour, '/v3/watch', { create_request: request }));
  const live = watch({ ...prefix, prev_kv: true });
  await live.printed('"created":true');
  await call(tour, 'kv/put', pair('k/a', 'changed'));
  await live.printed(btoa('changed'));
  await call(tour, 'kv/deleterange', prefix);
  await live.printed('"DELETE"');
  await tour.finish(live, 'SIGTERM');
  const history = watch({ ...prefix, start_revision: 1, filters: ['NOPUT'] });
  await history.printed(btoa('k/b'));
  await tour.finish(history, 'SIGTERM');
  await call(tour, 'kv/compaction', { revision: 5, physical: true });
  const compacted = watch({ ...prefix, start_revision: '2' });
  await compacted.printed('compact_revision');
  await tour.finish(compacted, 'SIGTERM');
}

async function errors(tour: Tour): Promise<void> {
  await call(tour, 'kv/put', {});
  await call(tour, 'kv/put', { ...pair('foo', 'x'), lease: 1234 });
  await call(tour, 'kv/range', { ...key('foo'), revision: 2 });
  await call(tour, 'kv/range', { ...key('foo'), revision: 1000 });
  await call(tour, 'kv/txn', { success: [{ request_put: key('t') }, { request_put: key('t') }] });
  await call(tour, 'auth/authenticate', { name: 'someone', password: 'anything' });
  // The texts are those of each product's JSON parser.
  const parserTexts = (output: string): string => output.replace(/"(error|message)":"(\\.|[^"\\])+"/g, '"$1":<text>');
  for (const body of ['{"key":', '{"key":"not base64!"}', '{"key":"Zm9v","lease":"many"}']) {
    await call(tour, 'kv/put', body, parserTexts);
  }
  await call(tour, 'kv/nothing', {}, (output) => output.slice(-3));
}

async function queues(tour: Tour): Promise<void> {
  const name = btoa('office');
  await call(tour, 'lease/grant', { ID: 171, TTL: 600 });
  await call(tour, 'lock/lock', { name, lease: 172 });
  await call(tour, 'lock/lock', { name, lease: '171' });
  await call(tour, 'lock/unlock', key('office/ab'));
  await call(tour, 'election/leader', { name });
  const campaign = await call(tour, 'election/campaign', { name, lease: 171, value: btoa('one') });
  const won = { leader: (campaign as { leader: object }).leader };
  await call(tour, 'election/proclaim', { ...won, value: btoa('two') });
  await call(tour, 'election/leader', { name });
  const observer = tour.start(curl(tour, '/v3/election/observe', { name }));
  await observer.printed('}\n');
  await tour.finish(observer, 'SIGTERM');
  for (const body of [won, {}]) await call(tour, 'election/resign', body);
  await call(tour, 'election/proclaim', won);
}

async function cluster(tour: Tour): Promise<void> {
  await call(tour, 'cluster/member/list', {});
  // etcd 3.4 omits the header from these two.
  const headless = (output: string): string => output.replace(/"header":\{.*?\}/, '');
  await call(tour, 'maintenance/alarm', { action: 'GET' }, headless);
  await call(tour, 'maintenance/defragment', {}, headless);
  // Version, size and log position are each product's own.
  const own = /"(version|dbSize|dbSizeInUse|raft\w+|etcdserver|etcdcluster)":"[\d.]+"/g;
  const figures = (output: string): string => trimmed(output.replace(own, '"$1":<figure>'));
  await call(tour, 'maintenance/status', {}, figures);
  for (const path of ['/version', '/health']) {
    await tour.run(['curl', '-sS', '-w', '\\n%{http_code}', `${tour.cluster.url}${path}`], {
      // etcd 3.5 added the reason, and the gateway adds its own version.
      tidy: (output) => figures(output).replace(/,"reason":""|,"coterie":"[^"]+"/, ''),
    });
  }
}
