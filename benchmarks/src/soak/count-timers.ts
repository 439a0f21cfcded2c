// Import this module before the library. `process.getActiveResourcesInfo` omits timers that do not keep the process
// alive, which are most of ours, and an async hook would slow every promise.
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';

type Timer = { readonly _destroyed: boolean };

let started: Timer[] = [];
let pruneAt = 0;

/** The timers that have neither fired for the last time nor been cleared. */
export function countTimers(): number {
  started = started.filter((timer) => !timer._destroyed);
  pruneAt = 2 * started.length + 100;
  return started.length;
}

for (const name of ['setTimeout', 'setInterval'] as const) {
  const counting = new Proxy(timers[name], {
    apply(start, self, args): Timer {
      const timer = Reflect.apply(start, self, args) as Timer;
      if (started.push(timer) > pruneAt) countTimers();
      return timer;
    },
  });
  for (const owner of [timers, globalThis]) Object.assign(owner, { [name]: counting });
}
syncBuiltinESMExports();
