import { Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { limitFrames } from '../src/server/frame-limit.js';

/** A masked frame whose payload looks like pings. */
function frame(firstByte: number, length = 0): Buffer {
  const size = length < 126 ? [length] : length < 65_536 ? [126, 0, 0] : [127, 0, 0, 0, 0, 0, 0, 0, 0];
  const head = Buffer.from([firstByte, ...size]);
  if (length >= 126) head.writeUIntBE(length, size.length === 3 ? 2 : 4, size.length === 3 ? 2 : 6);
  head[1] = head[1]! | 0x80;
  return Buffer.concat([head, Buffer.alloc(4 + length, 0x89)]);
}

function limited() {
  const [socket, exceeded] = [new Socket(), vi.fn()];
  const authenticated = limitFrames(socket, exceeded);
  const send = (bytes: Buffer, count: number, readBytes = 65_536): Buffer => {
    const all = Buffer.alloc(bytes.length * count, bytes);
    for (let at = 0; at < all.length; at += readBytes) socket.emit('data', all.subarray(at, at + readBytes));
    return all;
  };
  return { exceeded, authenticated, send };
}

it.each([1, 7, 65_536])(
  'before authentication, the frame limit detects a flood of empty frames (bytes per read: %i)',
  (readBytes) => {
    const { exceeded, send } = limited();
    send(Buffer.concat([frame(0x82, 125), frame(0x82, 126), frame(0x82, 66_000)]), 1, readBytes);
    expect(exceeded).not.toHaveBeenCalled();
    expect(send(frame(0x82), 400, readBytes).at(-1)).toBe(0xff);
    expect(exceeded).toHaveBeenCalled();
  },
);

it.each([
  ['continuation', 0x00],
  ['ping', 0x89],
  ['pong', 0x8a],
])(
  'after authentication, the frame limit allows messages and short bursts, but no flood of empty %s frames',
  (_, type) => {
    const { exceeded, authenticated, send } = limited();
    authenticated();
    send(frame(0x82), 20_000);
    send(frame(type), 4_000);
    send(frame(0x00, 256), 10_000);
    expect(exceeded).not.toHaveBeenCalled();
    send(frame(type), 30_000);
    expect(exceeded).toHaveBeenCalled();
  },
);
