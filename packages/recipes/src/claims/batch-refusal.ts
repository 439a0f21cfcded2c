import { CoterieError } from '@coterie/errors';

/** Whether a write was refused as a whole, although a part of it might fit. */
export const batchIsRefused = (error: unknown): boolean =>
  error instanceof CoterieError && ['ERR_TOO_LARGE', 'ERR_TOO_MANY_OPS', 'ERR_NO_SPACE'].includes(error.code);
