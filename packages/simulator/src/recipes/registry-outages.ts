import type { SeededRandom } from '@coterie/raft/testing';
import type { Registration } from '@coterie/recipes';
import { checkedPick, lagMs, type Numbered } from './checked-pick.js';
import { InstanceLedger } from './instance-ledger.js';
import { RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const name = 'search';
/** The smallest service that can enter panic mode. */
const instances = 3;
const checkEveryMs = 300;
const picks = 6;

/** The health checks of several instances fail at once, as when a shared dependency is down. That causes panic mode. */
export class RegistryOutages extends RecipeUse {
  override readonly counts = [];
  readonly #ledger = new InstanceLedger(this.context.world, name);
  #registrations = 0;

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    let healthy = true;
    const register = (): Promise<Registration> => {
      const nth = ++this.#registrations;
      const checks = [{ type: 'fn', fn: () => healthy, intervalMs: checkEveryMs }] as const;
      return app.registry.register(
        { name, address: '10.0.0.1', port: nth, meta: { nth }, checks },
        { timeoutMs: 10_000 },
      );
    };
    const registering = Array.from({ length: instances }, register);
    try {
      await Promise.all(registering);
      await using service = app.registry.service<Numbered>(name, { balancer: { choose: (all) => random.pick(all) } });
      await service.ready({ timeoutMs: 10_000 });
      for (let n = 0; n < picks; n++) {
        const since = app.revision;
        await app.rest(checkEveryMs + lagMs);
        checkedPick(this.context, this.#ledger, app, service, since);
        healthy = false;
      }
    } finally {
      await Promise.allSettled(registering.map(async (registration) => (await registration).close()));
    }
  }
}
