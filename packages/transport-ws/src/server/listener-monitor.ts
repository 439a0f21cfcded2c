import type { LinkFault } from '@coterie/raft';
import { wallNow } from '@coterie/system';
import type { Credentials } from '../auth/credentials.js';
import { type WsTransportLimits } from '../options.js';
import type { PeerServer } from './server.js';

export interface ListenerMonitorHost {
  readonly server: PeerServer;
  /** The listener's credentials, if it has a dedicated TLS port. */
  readonly serving: Credentials | undefined;
  readonly dialling: Credentials;
  readonly limits: WsTransportLimits;
  /** Called when the listener's certificate has changed. */
  renewed(): void;
  tell(fault: LinkFault | undefined): void;
}

/** Reloads the local certificates, and reports when the server is not listening or a certificate needs renewal. */
export class ListenerMonitor {
  readonly #host: ListenerMonitorHost;
  #refreshInMs: number;
  #told: string | undefined;

  constructor(host: ListenerMonitorHost) {
    this.#host = host;
    this.#refreshInMs = host.limits.certificateRefreshMs;
  }

  /** Called on every keepalive tick. */
  tick(): void {
    const { serving, dialling, limits } = this.#host;
    this.#refreshInMs -= limits.pingIntervalMs;
    if (this.#refreshInMs <= 0) {
      this.#refreshInMs = limits.certificateRefreshMs;
      if (serving?.refresh() === true) this.#host.renewed();
      if (dialling !== serving) dialling.refresh();
    }
    const fault = this.#fault();
    if (fault?.detail === this.#told) return;
    this.#told = fault?.detail;
    this.#host.tell(fault);
  }

  #fault(): LinkFault | undefined {
    const { server, serving, dialling } = this.#host;
    // An application may attach the transport to its server and never call `listen`.
    if (!server.listening)
      return { reason: 'not-listening', detail: 'the HTTP server that this peer is attached to is not listening' };
    const now = wallNow();
    const detail = serving?.whyRenew(now) ?? dialling.whyRenew(now);
    return detail === undefined ? undefined : { reason: 'certificate', detail };
  }
}
