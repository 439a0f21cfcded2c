import { randomBytes } from 'node:crypto';
import type { Command } from './command.js';

/** Hexadecimal, so that the secret needs no quotes in a shell, a URL or an environment file. */
export const secret: Command = async ({ out }) => {
  await out.write(`${randomBytes(32).toString('hex')}\n`);
};
