// The program of the engine's worker thread. Applications need it only for `thread.workerFile`.
import { runEngineWorker } from '@coterie/peer/parts';

runEngineWorker();
