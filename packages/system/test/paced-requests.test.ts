import { Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { paceRequests } from '../src/paced-requests.js';

it('does not parse the frames after an upgrade that the runtime read by itself, as Deno does', () => {
  const parse = vi.fn();
  const socket = new Socket().on('data', parse);
  paceRequests(socket);
  Object.assign(socket, { parser: null }).emit('data', Buffer.from('a frame'));
  expect(parse).not.toHaveBeenCalled();
  expect([socket.listenerCount('data'), socket.destroyed]).toEqual([0, false]);
});
