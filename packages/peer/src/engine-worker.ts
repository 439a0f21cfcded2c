// The program of the worker that `openPeer({ dataDir: ':memory:', thread: true })` starts.
import { runEngineWorker } from './thread/worker-main.js';

runEngineWorker();
