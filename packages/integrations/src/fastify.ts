export { fastifyCoterie, fastifyCoterie as default, type FastifyCoterieOptions } from './frameworks/fastify-plugin.js';
export type { KvSource } from './frameworks/kv-source.js';
