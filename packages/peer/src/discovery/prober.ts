import { CoterieError } from '@coterie/errors';
import type { Clock, LinkFault } from '@coterie/raft';
import { decodeAnnouncement, encodeAnnouncement, type Announcement } from './announcement.js';
import type { Contact, Contacts } from './contacts.js';
import { messageOf } from './source-poller.js';
import type { TimedCalls } from './timed-calls.js';

/** Sends a request to the peer at a URL and returns its answer. A rejection, or its cause, may carry a `fault`. */
export type Ask = (url: string, request: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

/** The dependencies of a {@link Prober}. */
export interface ProberHost {
  readonly clock: Clock;
  readonly calls: TimedCalls;
  readonly contacts: Contacts;
  readonly ask: Ask;
  announcement(): Announcement;
  /** Called after each probe, once its result is stored in the contact. */
  probed(contact: Contact): void;
}

const probeTimeoutMs = 3000;
/** The most probes that start in one tick. It spreads the handshakes of a large fleet over time. */
const probesPerTickMax = 8;

/** Exchanges announcements with the contacts. */
export class Prober {
  readonly #host: ProberHost;

  constructor(host: ProberHost) {
    this.#host = host;
  }

  /** Probes the contacts that have waited longest beyond their interval. */
  tick(intervalMs: (contact: Contact) => number): void {
    const { contacts, clock } = this.#host;
    const nowMs = clock.now();
    const due = contacts.all
      .filter(({ probing }) => !probing)
      .map((contact) => ({ contact, dueMs: Math.max(contact.probedAtMs, -Number.MAX_VALUE) + intervalMs(contact) }))
      .filter(({ dueMs }) => dueMs <= nowMs)
      .sort((a, b) => a.dueMs - b.dueMs);
    for (const { contact } of due.slice(0, probesPerTickMax)) this.#probe(contact);
  }

  #probe(contact: Contact): void {
    const { calls, clock, ask } = this.#host;
    const request = encodeAnnouncement(this.#host.announcement());
    contact.probing = true;
    calls.run(
      probeTimeoutMs,
      (signal) => ask(contact.url, request, signal),
      (result) => {
        contact.probing = false;
        contact.probedAtMs = clock.now();
        contact.answer = 'value' in result ? decodeAnnouncement(result.value) : undefined;
        if ('error' in result) contact.fault = faultOf(result.error);
        else contact.fault = contact.answer === undefined ? unintelligible : undefined;
        this.#host.probed(contact);
      },
    );
  }
}

const unintelligible: LinkFault = {
  reason: 'no-answer',
  detail: 'it is still starting, or is forming a cluster without discovery',
};

function faultOf(error: unknown): LinkFault {
  // The transport refuses to dial the address.
  if (error instanceof CoterieError && error.code === 'ERR_INVALID_ARGUMENT') {
    const detail = `${error.message.replace(/^url: /, '')} (see listen.tls, cluster.secret and cluster.insecure)`;
    return { reason: 'no-answer', detail };
  }
  const { fault, cause } = (error ?? {}) as { readonly fault?: LinkFault; readonly cause?: { fault?: LinkFault } };
  return { reason: (fault ?? cause?.fault)?.reason ?? 'no-answer', detail: messageOf(error) };
}
