// `node --import` this file to run an example unchanged, with every peer's engine in a worker thread.
import { register } from 'node:module';

register('./hooks.mjs', import.meta.url);
