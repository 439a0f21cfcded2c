import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Worker } from '../load/worker.js';
import { canRun } from './server-process.js';

const source = path.resolve(fileURLToPath(import.meta.url), '../../../etcd-load');
const program = path.join(source, 'build', 'etcd-load');
/** Where Debian installs the sources of Go libraries. */
const debianGoPath = '/usr/share/gocode';
const buildMsMax = 300_000;
const remedy = "install Debian's golang-go and golang-etcd-server-dev";

let built: { readonly problem: string | undefined } | undefined;

/** Builds the Go load program on first use. @returns why it cannot be built, if so */
export function goClientUnavailable(): string | undefined {
  built ??= { problem: build() };
  return built.problem;
}

function build(): string | undefined {
  if (!canRun('go', 'version')) return `Go is missing: ${remedy}`;
  console.error('building the Go load program (up to half a minute the first time)');
  const GOPATH = [debianGoPath, process.env.GOPATH].filter(Boolean).join(path.delimiter);
  const { status, stderr, error } = spawnSync('go', ['build', '-o', program, '.'], {
    cwd: source,
    env: { ...process.env, GO111MODULE: 'off', GOPATH },
    encoding: 'utf8',
    timeout: buildMsMax,
  });
  const cause = (error?.message ?? stderr).split('\n').find((line) => !line.startsWith('#'));
  return status === 0 ? undefined : `the Go load program does not build (${cause}): ${remedy}`;
}

/** Starts the Go load program for one endpoint. `goClientUnavailable` must have built it. */
export const goClient = (name: string, url: string): Worker => new Worker(name, program, { url });
