// One round of a layout: new processes for every system, then both loads in alternating turns.
import { alternate, naming, type Contender, type Phase } from '../method/alternation.js';
import { planOf, type Plan } from '../method/plan.js';
import { inFolder, type SuiteOptions } from '../suite.js';
import { Meter, type Usage } from './meter.js';
import { traffic, type Layout, type Setup } from './setups.js';
import { ShopServers } from './shop-servers.js';
import { Visitors } from './visitors.js';

const warmUpRequests = 20_000;
/** A request is several calls, so the usual minute is too short for the warm-up on a small machine. */
const warmUpMsMax = 120_000;
/** Longer than the usual turn, so that few requests meet a process that has just been resumed. */
const scheduledTurnMs = 2_000;
const scheduledSeconds = { quick: 1, full: 10 };

/** The result of a round. */
export interface ShopRound {
  readonly saturated: Phase<Usage>;
  readonly scheduled: Phase<Usage>;
  /** By system and cause. It includes the warm-up. */
  readonly failures: ReadonlyMap<string, Readonly<Record<string, number>>>;
}

/** A shop whose users are logged in. */
interface Shop {
  readonly name: string;
  readonly servers: ShopServers;
  readonly visitors: Visitors;
}

/** @throws Error that names the system which did not start, or stopped responding */
export function measureRound(setups: readonly Setup[], layout: Layout, options: SuiteOptions): Promise<ShopRound> {
  const { signal } = options;
  const startRest = (shops: readonly Shop[]): Promise<ShopRound> => {
    const setup = setups[shops.length];
    if (setup === undefined) return measure(shops, options);
    return inFolder(options, async (folder) => {
      const servers = new ShopServers();
      let visitors: Visitors | undefined;
      try {
        visitors = new Visitors(await naming(setup.name, servers.start(setup, layout, folder, signal)));
        await naming(setup.name, visitors.logIn(signal));
        return await startRest([...shops, { name: setup.name, servers, visitors }]);
      } finally {
        visitors?.close();
        await servers.close();
      }
    });
  };
  return startRest([]);
}

async function measure(shops: readonly Shop[], options: SuiteOptions): Promise<ShopRound> {
  const meters = shops.map((shop) => new Meter(shop, options.signal));
  const under = async (load: 'saturate' | 'followSchedule', plan: Plan): Promise<Phase<Usage>> => {
    const contenders = shops.map(({ name, servers, visitors }, i): Contender<Usage> => ({
      name,
      processes: servers.processes,
      run: (limit) => visitors[load](limit),
      mark: () => meters[i]!.read(),
    }));
    return (await alternate(contenders, plan, options.signal)).warm!;
  };
  return {
    saturated: await under('saturate', saturatedPlan(options)),
    scheduled: await under('followSchedule', scheduledPlan(options)),
    failures: new Map(shops.map(({ name }, i) => [name, meters[i]!.failures()])),
  };
}

function saturatedPlan(options: SuiteOptions): Plan {
  const plan = planOf({ warmUp: warmUpRequests }, options);
  return plan.rough ? plan : { ...plan, countedMsMax: warmUpMsMax };
}

/** The rate is given, so the turns have a fixed number. A second's requests first let the systems settle. */
function scheduledPlan(options: SuiteOptions): Plan {
  const ms = 1_000 * (options.seconds ?? (options.quick ? scheduledSeconds.quick : scheduledSeconds.full));
  const turns = Math.ceil(ms / scheduledTurnMs);
  const fixed = { turnMs: ms / turns, turnsMin: turns, turnsMax: turns, turnsForOperationsMax: turns };
  return { ...planOf({ warmUp: traffic.scheduledPerSec }, options), ...fixed };
}
