import { WebSocketServer } from 'ws';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Keepalive } from '../src/connection/keepalive.js';
import { open } from './ends.js';

it('start() stops the keepalive timer if the WebSocket server cannot be created', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const stop = vi.spyOn(Keepalive.prototype, 'stop');
  vi.spyOn(WebSocketServer.prototype, 'on').mockImplementation(() => {
    throw new Error('no server');
  });
  await expect(open(1)).rejects.toThrow('no server');
  expect(stop).toHaveBeenCalledOnce();
});
