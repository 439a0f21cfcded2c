// The program of the worker that `openPeer({ thread: true })` starts. Applications need it only for `thread.workerFile`.
import { runEngineWorker } from '@coterie/peer/parts';

runEngineWorker();
