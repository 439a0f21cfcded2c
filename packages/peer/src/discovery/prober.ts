import { hasCode } from '@coterie/errors';
import type { Clock, LinkFault, Random } from '@coterie/raft';
import { decodeAnnouncement, encodeAnnouncement, type Announcement } from './announcement.js';
import type { Contact, Contacts } from './contacts.js';
import { messageOf } from './source-poller.js';
import type { TimedCalls } from './timed-calls.js';

/** Sends a request to the peer at a URL and returns its answer. A rejection, or its cause, may carry a `fault`. */
export type Ask = (url: string, request: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

/** The dependencies of a {@link Prober}. */
export interface ProberHost {
  readonly clock: Clock;
  readonly random: Random;
  readonly calls: TimedCalls;
  readonly contacts: Contacts;
  readonly ask: Ask;
  announcement(): Announcement;
  /** Called after each probe, once its result is stored in the contact. */
  probed(contact: Contact): void;
}

/** How often to probe. */
export interface ProbePace {
  /** The time between two probes of one contact. Infinity skips it. */
  intervalMs(contact: Contact): number;
  /** The wait before a new contact's first probe. Default 0. */
  readonly firstMs?: number;
  /** The least time between any two probes. Default 0. */
  readonly gapMs?: number;
}

const probeTimeoutMs = 5000;
/** Each probe costs both ends a handshake. Few at a time let a peer that is short of CPU finish them. */
const inFlightMax = 3;
/** A slower probe delays the contact's next one by its own duration. Timeouts double that delay. */
const slowMs = 500;
const backoffMsMax = 8000;
const jitterMs = 50;

/** Exchanges announcements with the contacts. */
export class Prober {
  readonly #host: ProberHost;
  #inFlight = 0;
  #begunAtMs = -Infinity;

  constructor(host: ProberHost) {
    this.#host = host;
  }

  /** Probes the contacts that have been due for longest. */
  tick(pace: ProbePace): void {
    const { contacts, clock } = this.#host;
    const { firstMs = 0, gapMs = 0 } = pace;
    const nowMs = clock.now();
    const dueMsOf = (contact: Contact): number => {
      const intervalMs = pace.intervalMs(contact);
      const isNew = (contact.answer ?? contact.fault) === undefined && intervalMs < Infinity;
      return contact.probedAtMs + (isNew ? firstMs : intervalMs + contact.delayMs);
    };
    const due = contacts.all
      .filter(({ probing }) => !probing)
      .map((contact) => ({ contact, dueMs: dueMsOf(contact) }))
      .filter(({ dueMs }) => dueMs <= nowMs)
      .sort((a, b) => a.dueMs - b.dueMs);
    for (const { contact } of due) {
      if (this.#inFlight >= inFlightMax || nowMs - this.#begunAtMs < gapMs) return;
      this.#probe(contact);
    }
  }

  #probe(contact: Contact): void {
    const { calls, clock, random, ask } = this.#host;
    const request = encodeAnnouncement(this.#host.announcement());
    const begunMs = (this.#begunAtMs = clock.now());
    contact.probing = true;
    this.#inFlight++;
    calls.run(
      probeTimeoutMs,
      (signal) => ask(contact.url, request, signal),
      (result) => {
        contact.probing = false;
        this.#inFlight--;
        contact.probedAtMs = clock.now();
        const tookMs = contact.probedAtMs - begunMs;
        const wantedMs = Math.max(tookMs, 'error' in result ? 2 * contact.delayMs : 0);
        const backoffMs = Math.ceil(Math.min(backoffMsMax, wantedMs));
        contact.delayMs = tookMs > slowMs ? backoffMs - random.nextInt(backoffMs >> 2) : random.nextInt(jitterMs);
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
  if (hasCode(error, 'ERR_INVALID_ARGUMENT')) {
    const detail = `${error.message.replace(/^url: /, '')} (see listen.tls, cluster.secret and cluster.insecure)`;
    return { reason: 'no-answer', detail };
  }
  const { fault, cause } = (error ?? {}) as { readonly fault?: LinkFault; readonly cause?: { fault?: LinkFault } };
  return { reason: (fault ?? cause?.fault)?.reason ?? 'no-answer', detail: messageOf(error) };
}
