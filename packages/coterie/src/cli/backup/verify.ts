import type { Command } from '../command.js';
import { withBackup } from './backup-source.js';
import { summaryText, verified } from './summary.js';

export const verify: Command = ({ operands: [file = ''], out }) =>
  withBackup('Verifying', file, async (chunks) => {
    const summary = await verified(chunks);
    const taken = new Date(summary.wallMs).toJSON();
    await out.line([`The backup is intact: ${summaryText(summary)}, taken at ${taken}.`], { file, ...summary });
  });
