import type { ClientPorts } from './ports.js';

/** Returns a function that sets the interval of `tick` in ms. 0 stops it. The same interval again keeps its phase. */
export function poolTimer(clock: ClientPorts['clock'], tick: () => void): (ms: number) => void {
  let running: { readonly ms: number; readonly timer: unknown } | undefined;
  return (ms) => {
    if (running?.ms === ms) return;
    if (running !== undefined) clock.clearInterval(running.timer);
    running = ms === 0 ? undefined : { ms, timer: clock.setInterval(tick, ms) };
  };
}
