// A member that proposes unique commands until its parent sends a message, and reports every outcome.
import { openStateMachine } from '@coterie/state-machine';
import { randomUUID } from 'node:crypto';
import process from 'node:process';

/** @type {string[]} */
let list = [];
let loading = true;
const machine = await openStateMachine({
  ...JSON.parse(String(process.argv[2])),
  apply: (command) => list.push(command.toString()) - 1,
  snapshot: () => JSON.stringify(list),
  restore: (snapshot) => (list = JSON.parse(snapshot.toString())),
});
const writers = Array.from({ length: 4 }, async () => {
  while (loading) {
    const command = randomUUID();
    const outcome = await machine.propose(command).catch((error) => error.outcome);
    const { error, leader } = machine.status();
    if (error) throw error;
    process.send?.({ command, outcome, leader });
  }
});
process.on('disconnect', () => process.exit());
process.on('message', async () => {
  loading = false;
  await Promise.all(writers);
  await machine.read();
  process.send?.({ list });
});
