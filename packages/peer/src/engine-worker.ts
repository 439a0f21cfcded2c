// The program of the worker that `openPeer({ thread: true })` starts.
import { runEngineWorker } from './thread/worker-main.js';

runEngineWorker();
