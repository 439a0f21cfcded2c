// State of the features that came with 0.3.0, as one build writes it and another one reads it. Uses public calls only,
// so both functions run on every build from 0.3.0 on.

/** @typedef {typeof import('coterie')} Build */
/** @typedef {import('coterie').Peer} Peer */

/** The time since a release up to 0.9.0 wrote its data does not count, so nothing expires during a test. */
const dayMs = 86_400_000;

const cipher = { keyId: 'k1', keys: { k1: new Uint8Array(32).fill(7) } };

/** @param {Build} build @param {Peer} kv */
const namespaceOf = (build, kv) => build.createConfig(kv, { cipher }).namespace('pay/prod');

/** @param {Build} build @param {Peer} kv */
const limiterOf = (build, kv) => build.createRateLimiter(kv, { name: 'login', rate: 1, perMs: dayMs, burst: 5 });

/** @param {Build} build @param {Peer} kv */
export async function writeFeatures(build, kv) {
  const payments = namespaceOf(build, kv);
  await (await payments.draft()).set('timeoutMs', 1000).setSecret('password', 's3cret').publish({ author: 'ann' });
  await (await payments.draft()).set('timeoutMs', 3000).publish({ author: 'ann' });
  await payments.rollback({ to: 1, author: 'bob', reason: 'too slow' });
  const draft = (await payments.draft()).set('timeoutMs', 50);
  await payments.gray.start({ name: 'fast', draft, rules: [{ labels: { team: 'qa' } }], author: 'ann' });

  const orders = build.createTopics(kv).topic('orders');
  for (let id = 1; id <= 5; id++) await orders.publish(id);
  for await (const message of orders.subscribe({ group: 'mailer' })) {
    await message.ack();
    if (message.data === 2) break;
  }

  await Promise.all(Array.from({ length: 50 }, (_, n) => kv.put(`ttl/${n}`, 'expires', { ttlMs: dayMs })));
  await kv.expire('ttl/0', { ttlMs: Infinity });
  await kv.expire('ttl/1', { ttlMs: 2 * dayMs });

  await limiterOf(build, kv).take('ann', 3);
}

/** What `writeFeatures` left. It consumes the group's messages. @param {Build} build @param {Peer} kv */
export async function seeFeatures(build, kv) {
  const payments = namespaceOf(build, kv);
  const seenBy = async (/** @type {Record<string, string>} */ labels) => {
    const client = await payments.client({ labels, report: false });
    const seen = [client.get('timeoutMs'), client.get('password')];
    await client.close();
    return seen;
  };
  const { ok, sequence } = await payments.verifyAudit();

  const unacknowledged = [];
  for await (const message of build.createTopics(kv).topic('orders').subscribe({ group: 'mailer' })) {
    unacknowledged.push(message.data);
    await message.ack();
    if (message.data === 5) break;
  }

  const daysLeft = async (/** @type {string} */ key) => Math.ceil(((await kv.ttl(key)) ?? 0) / dayMs);
  return {
    main: await seenBy({}),
    gray: await seenBy({ team: 'qa' }),
    audit: { ok, sequence },
    unacknowledged,
    daysLeft: await Promise.all(['ttl/0', 'ttl/1', 'ttl/49'].map(daysLeft)),
    permitsLeft: (await limiterOf(build, kv).take('ann')).remaining,
  };
}
