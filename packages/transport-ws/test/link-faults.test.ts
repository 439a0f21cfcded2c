import type { LinkFault } from '@coterie/raft';
import { expect, it } from 'vitest';
import { LinkFaults } from '../src/links/link-faults.js';

const refused: LinkFault = { reason: 'refused', detail: 'nothing listens there' };

function desk() {
  const told: (LinkFault | undefined)[] = [];
  const faults = new LinkFaults(3, (_, fault) => void told.push(fault));
  faults.add(2);
  return { faults, told };
}

it('a stopping peer is not reported as having a wrong address, although its incoming connection closes later', () => {
  const { faults, told } = desk();
  faults.dialled(2, undefined);
  faults.heard(2, '10.0.0.7');
  faults.dialled(2, refused);
  faults.heard(2, undefined);
  expect(told).toEqual([undefined, refused]);
});

it('a peer that was never reached is reported as having a wrong address while its incoming connection lasts', () => {
  const { faults, told } = desk();
  faults.heard(2, '10.0.0.7');
  faults.dialled(2, refused);
  faults.heard(2, undefined);
  expect(told).toEqual([{ ...refused, callsFrom: '10.0.0.7' }, refused]);
});

it('a fault from an unauthenticated hello does not override a working link', () => {
  const { faults, told } = desk();
  const lost: LinkFault = { reason: 'misdirected', detail: "it looked for 'x' and found this peer" };
  faults.dialled(2, undefined);
  expect(faults.seen(2, lost, false)).toBe(false);
  expect(faults.seen(2, lost, true)).toBe(true);
  expect(faults.seen(2, refused, false)).toBe(false);
  expect(told).toEqual([undefined, lost]);
});

it('after a peer moves, an earlier connection to its old address does not hide a wrong new address', () => {
  const { faults, told } = desk();
  faults.dialled(2, undefined);
  faults.heard(2, '10.0.0.7');
  faults.moved(2);
  faults.dialled(2, refused);
  expect(told).toEqual([undefined, { ...refused, callsFrom: '10.0.0.7' }]);
});
