import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { MicroRow, Suite } from '../suite.js';
import { table } from '../table.js';
import type { Figures } from './backup-member.js';

const program = fileURLToPath(new URL('./backup-member.js', import.meta.url));
const cases = ['directory', 's3'];

/** The memory and the stalls that an encrypted backup adds to a member. */
export const backupSuite: Suite = {
  summary: 'memory and event-loop stalls of an encrypted backup of 1 GiB',
  cases,
  systems: [],
  async run({ folder, quick, signal, print, cases: chosen }) {
    const server = createServer(discardUploads).listen(0, '127.0.0.1').unref();
    await once(server, 'listening');
    const env = {
      TMPDIR: folder,
      AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      AWS_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: 'benchmark',
      AWS_SECRET_ACCESS_KEY: 'benchmark',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    const member = (...args: string[]): Promise<{ stdout: string }> =>
      promisify(execFile)(process.execPath, [program, path.join(folder, 'backed-up'), ...args], { env, signal });
    const mebibytes = quick ? 64 : 1024;
    await member('fill', String(mebibytes));
    // The first start replays the log and checkpoints. The memory that this frees would hide what a backup adds.
    await member('settle');
    const rows: (MicroRow & Figures)[] = [];
    const lines = [[`${mebibytes} MiB to`, 's', 'MiB before', 'MiB added', 'with mapped files', 'longest stall, ms']];
    for (const name of cases.filter((each) => chosen?.has(each) !== false)) {
      const { stdout } = await member('back-up', name === 's3' ? 's3://bucket' : path.join(folder, 'backups'));
      const figures = JSON.parse(stdout) as Figures;
      const { seconds, beforeMiB, addedMiB, addedRssMiB, stallMs } = figures;
      rows.push({ case: name, system: 'coterie', opsPerSec: 1 / seconds, usPerOp: seconds * 1e6, ...figures });
      lines.push([name, ...[seconds, beforeMiB, addedMiB, addedRssMiB, stallMs].map((each) => each.toFixed(0))]);
    }
    server.close();
    print(table(lines));
    return { mebibytes, rows };
  },
};

/** Answers as much of S3 as an upload needs. Only the sender is measured. */
const discardUploads: RequestListener = (request, response) => {
  const body = request.method === 'PUT' ? '' : '<Result><UploadId>1</UploadId></Result>';
  request.resume().on('end', () => response.setHeader('etag', '"1"').end(body));
};
