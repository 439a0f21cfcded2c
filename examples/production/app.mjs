// The application: an HTTP API and a cron job. Replace them with your own.
import { createCron } from 'coterie';

/** Add each queue worker, so that a deploy waits for its jobs: `queueWorkers.push(emails.process(send))`. */
export const queueWorkers = [];

/** Runs in every worker. Returns the request handler, which can also be an Express application. */
export async function createApp(kv, settings) {
  const report = (run) => console.log(`report of ${run.scheduledAt.toISOString()}`);
  // One worker of one host executes each run. With 'before', a run never repeats, even after a crash.
  await createCron(kv).schedule('report', settings.REPORT_SCHEDULE, report, { claim: 'before' });

  return async (request, response) => {
    const key = /^\/(orders\/[\w-]{1,64})$/.exec(request.url)?.[1];
    if (key === undefined) return response.writeHead(404).end();
    try {
      if (request.method === 'PUT') {
        await kv.put(key, 'placed');
        return response.end('placed\n');
      }
      const order = await kv.get(key);
      response.writeHead(order ? 200 : 404).end(`${order?.value ?? 'no such order'}\n`);
    } catch (error) {
      console.error(error);
      response.writeHead(error.retryable ? 503 : 500).end();
    }
  };
}
