// The engine's worker, with the hooks of `swap-points.mjs`.
import './swap-points.mjs';

await import(new URL('../../../peer/dist/engine-worker.js', import.meta.url).href);
