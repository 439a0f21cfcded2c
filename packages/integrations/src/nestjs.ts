export type { KvSource } from './frameworks/kv-source.js';
export { CoterieCron, type CoterieCronOptions } from './frameworks/nest-cron.js';
export { COTERIE, CoterieHealthIndicator, CoterieModule, InjectCoterie } from './frameworks/nest-module.js';
export type { CoterieModuleAsyncOptions, CoterieModuleOptions } from './frameworks/nest-module.js';
