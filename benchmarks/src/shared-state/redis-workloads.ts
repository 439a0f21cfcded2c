import { Redis } from 'ioredis';
import { keys, limit, retained, value, type Workloads } from './cases.js';

/** GCRA on the server's clock, in µs. The arguments are the interval of one permit, and the burst. */
const gcra = `
local time = redis.call('TIME')
local now = time[1] * 1e6 + time[2]
local arrival = math.max(tonumber(redis.call('GET', KEYS[1]) or 0), now) + ARGV[1]
if arrival - now > ARGV[1] * ARGV[2] then return 0 end
redis.call('SET', KEYS[1], string.format('%.2f', arrival), 'PX', math.ceil((arrival - now) / 1000) + 1000)
return 1`;

/** Runs the cases on one Redis server, over one connection. */
export async function redisWorkloads(port: number): Promise<Workloads> {
  const redis = new Redis({ host: '127.0.0.1', port });
  const script = String(await redis.script('LOAD', gcra));
  const take = async (key: string): Promise<void> => {
    const granted = await redis.evalsha(script, 1, `limit:${key}`, (1_000 * limit.perMs) / limit.rate, limit.burst);
    if (granted !== 1) throw new Error('a take was denied');
  };
  const add = (stream: string) => redis.xadd(stream, 'MAXLEN', '~', retained, '*', 'data', JSON.stringify(value));
  return {
    clients: {
      async hit() {
        await redis.mset(Object.fromEntries(keys.map((key) => [key, JSON.stringify(value)])));
        return async (n) => JSON.parse((await redis.get(keys[n % keys.length]!))!) as unknown;
      },
      set: () => (n) => {
        const key = keys[n % keys.length]!;
        return redis.multi().set(key, JSON.stringify(value), 'PX', 3_600_000).publish('invalidations', key).exec();
      },
      exact: () => (n) => take(keys[n % keys.length]!),
      hot: () => () => take('hot'),
      leased: () => () => take('hot'),
      publish: () => () => add('events'),
      async group() {
        await redis.xgroup('CREATE', 'jobs', 'workers', '0', 'MKSTREAM').catch((error: unknown) => {
          if (!String(error).includes('BUSYGROUP')) throw error;
        });
        return async () => {
          await add('jobs');
          const read = await redis.xreadgroup('GROUP', 'workers', 'worker', 'COUNT', 1, 'STREAMS', 'jobs', '>');
          const [[, [[id]]]] = read as [[string, [[string]]]];
          await redis.xack('jobs', 'workers', id);
        };
      },
    },
    async close() {
      await redis.quit();
    },
  };
}
