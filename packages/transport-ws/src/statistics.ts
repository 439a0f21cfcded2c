/** Figures of a `WsTransport` for monitoring. */
export interface ConnectionStatistics {
  /** Connected remote clients. */
  readonly clients: number;
  /** Incoming connections that a limit, TLS or authentication has refused since the start. */
  readonly refused: number;
  /** When the certificates for incoming and outgoing connections expire, in ms since the epoch. */
  readonly certificateExpiryMs: { readonly listen: number | undefined; readonly dial: number | undefined };
}
