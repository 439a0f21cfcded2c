import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';

/** Runs commands of a PM2 daemon that belongs to this test, and never contacts PM2's servers. */
export function ownPm2(home: string, settings = {}): (...args: string[]) => Promise<string> {
  const bin = createRequire(import.meta.url).resolve('pm2/bin/pm2');
  const offline = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true', PM2_NO_INTERACTION: 'true' };
  const outside = Object.entries(process.env).filter(([name]) => !/^(PM2|KEYMETRICS)_/.test(name));
  const env = { ...Object.fromEntries(outside), ...offline, ...settings, PM2_HOME: home };
  const pm2 = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [bin, ...args], { env })).stdout;
  onTestFinished(async () => {
    await pm2('kill');
  });
  return pm2;
}
