#!/usr/bin/env node
// `env -S node --` would hide a locked command's `--env-file` from Node, but BusyBox (Alpine) has no `env -S`, and a
// `/bin/sh` launcher breaks npm's Windows shims. Users write `--` before the command instead.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { runCommandLine } from '@coterie/cli/run';

// This is the only file whose path below the package is the same before and after bundling.
const manifest = new URL('../../package.json', import.meta.url);
const version = (): string => (JSON.parse(readFileSync(manifest, 'utf8')) as { readonly version: string }).version;

// Under a process manager such as PM2, `process.argv[1]` is the manager's own script.
await runCommandLine({ script: fileURLToPath(import.meta.url), version });
