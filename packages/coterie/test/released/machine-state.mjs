// A state machine of the application's own, as one build leaves it for another. It runs on 0.5.0 and later.

export const machineNames = ['a', 'b', 'c'];

/**
 * Opens one member of a machine whose state is the list of its commands.
 *
 * @param {typeof import('coterie/state-machine')} build
 * @param {string} folder of all members
 * @param {string} name
 * @param {number[]} ports in the order of `machineNames`
 */
export async function openList(build, folder, name, ports) {
  const state = { commands: /** @type {string[]} */ ([]), restored: 0 };
  const peers = Object.fromEntries(machineNames.map((each, i) => [each, `ws://127.0.0.1:${ports[i]}`]));
  const machine = await build.openStateMachine({
    name,
    dataDir: `${folder}/${name}`,
    listen: { port: ports[machineNames.indexOf(name)] ?? 0 },
    cluster: { id: 'released', peers },
    limits: { snapshotEntries: 20 },
    apply: (command) => state.commands.push(command.toString()),
    snapshot: () => JSON.stringify(state.commands),
    restore: (snapshot) => {
      state.commands = JSON.parse(snapshot.toString());
      state.restored = state.commands.length;
    },
  });
  return { machine, state };
}
