import { freePorts } from '@coterie/examples/free-ports';
import { unpack } from '@coterie/test-support/archive';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../src/state-machine.js';
import { machineNames, openList } from './machine-state.mjs';
import { fixture, releasesWithMachines } from './released-build.mjs';

test.each(releasesWithMachines)('a killed state machine of %s opens from its snapshot and its log', async (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-machine-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  unpack(fixture(release, 'data.br'), folder);
  const acknowledged: string[] = JSON.parse(fs.readFileSync(path.join(folder, 'machine.json'), 'utf8'));
  const ports = await freePorts(machineNames.length);
  const members = await Promise.all(machineNames.map((name) => openList(current, `${folder}/machine`, name, ports)));
  onTestFinished(async () => {
    await Promise.all(members.map(({ machine }) => machine.close()));
  });

  expect(await members[0]!.machine.propose('new')).toBe(acknowledged.length + 1);
  for (const { machine, state } of members) {
    await machine.read();
    expect(state.commands).toEqual([...acknowledged, 'new']);
    expect(state.restored).toBeGreaterThan(0);
    expect(state.restored).toBeLessThan(acknowledged.length);
  }
});
