// A durable, replicated word count. Start it with the arguments a, b and c, and type words into any of the three.
import { openStateMachine } from 'coterie/state-machine';
import { createInterface } from 'node:readline';

const [name = 'a', ports = '7001,7002,7003'] = process.argv.slice(2);
const peers = Object.fromEntries(ports.split(',').map((port, at) => ['abc'.charAt(at), `ws://127.0.0.1:${port}`]));
let counts = new Map<string, number>();

const machine = await openStateMachine({
  name,
  dataDir: `data/${name}`,
  listen: { port: Number(new URL(peers[name]!).port) },
  cluster: { id: 'words', peers },
  apply(command) {
    const word = command.toString();
    counts.set(word, (counts.get(word) ?? 0) + 1);
    return counts.get(word);
  },
  snapshot: () => JSON.stringify([...counts]),
  restore: (snapshot) => (counts = new Map(JSON.parse(snapshot.toString()) as [string, number][])),
});

for await (const word of createInterface({ input: process.stdin })) {
  // An empty line prints all counts.
  const answer = word === '' ? machine.read().then(() => JSON.stringify([...counts])) : machine.propose(word);
  console.log(await answer.then(String, String));
}
await machine.close();
