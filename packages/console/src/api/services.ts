import { keyAlone, prefixRange } from '@coterie/kv/commands';
import { areaOf, instanceKeys, instancesOf, urlOf, type InstanceRecord } from '@coterie/recipes/layout';
import { HttpError } from '../http/http-error.js';
import type { ServiceInstance } from '../protocol.js';
import { binaryOf, parseKey } from './bytes-as-text.js';
import type { ActionRoutes, ReadRoutes } from './call.js';
import { fieldText, fieldTexts, rangeFrom, recordOf, Scanner } from './listing.js';
import { pageOfNamed } from './named-things.js';

type Order = NonNullable<InstanceRecord['order']>;

export const serviceReads: Pick<ReadRoutes, 'services' | 'instances'> = {
  services(input, { user }) {
    const scanner = new Scanner(user);
    return pageOfNamed(user, input, [areaOf('service')], async ({ name, key }) => ({
      name,
      health: await scanner.tally<InstanceRecord>(prefixRange(key), ({ status }) => fieldText(status)),
    }));
  },

  async instances(input, { user }) {
    const prefix = binaryOf(input.text('scope') + instancesOf(input.text('service')));
    const wanted = input.text('status');
    const page = await new Scanner(user).page<InstanceRecord, ServiceInstance>(
      rangeFrom(prefix, parseKey('from', input.text('from'))),
      (record) => (wanted === '' || record.status === wanted ? instanceOf(record) : undefined),
    );
    return { ...page, writable: user.may('write', prefixRange(prefix)) };
  },
};

/** A registration restores its key after a deletion, so the order goes into the record, which its process watches. */
const give =
  (order: Order): ActionRoutes[Order] =>
  async (input, { user }) => {
    const key = input.text('scope') + instanceKeys(input.text('service'), input.text('name')).instance;
    const [entry] = (await user.read(keyAlone(binaryOf(key)))).entries;
    const record = entry && recordOf<InstanceRecord>(entry)?.value;
    if (entry === undefined || record === undefined) throw new HttpError(409, 'this instance is not registered');
    if (order !== 'deregister' && record.status === 'draining') throw new HttpError(409, 'this instance is draining');
    // The status takes the instance out of rotation even if its process hangs.
    const stop = { status: 'maintenance', held: true, reason: `set by ${fieldText(user.name)}` };
    const value = JSON.stringify({ ...record, ...(order !== 'resume' && stop), order });
    const { ok } = await user.kv().put(key, value, { ifRevision: entry.modRevision, lease: 'keep' });
    if (!ok) throw new HttpError(409, 'the instance has just changed: try again');
  };

export const serviceActions: Pick<ActionRoutes, Order> = {
  maintenance: give('maintenance'),
  resume: give('resume'),
  deregister: give('deregister'),
};

function instanceOf(record: Partial<InstanceRecord>): ServiceInstance {
  const { id, protocol, address, port, status, reason, held, weight, zone, version } = record;
  return {
    ...fieldTexts({ id, status, reason, zone, version }),
    weight: Number(weight),
    held: held === true,
    url: urlOf({ ...fieldTexts({ protocol, address }), port: Number(port) }),
  };
}
