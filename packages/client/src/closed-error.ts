import { CoterieError } from '@coterie/errors';

export function closedError(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the client is closed' });
}
