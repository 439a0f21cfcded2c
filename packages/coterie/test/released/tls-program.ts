// Like user-program.ts, for a program whose TLS options are objects.
import type { ClientOptions, connect, ListenOptions, openPeer, PeerOptions } from 'coterie';

export const authority = (options: PeerOptions): unknown => options.listen?.tls?.ca;
export const renewed = (listen: ListenOptions): ListenOptions => ({ ...listen, tls: { ...listen.tls, ca: 'pem' } });
export const trusting = (options: ClientOptions): ClientOptions => ({ ...options, tls: { ...options.tls, ca: 'pem' } });
export const forPeer = (options: PeerOptions): Parameters<typeof openPeer>[0] => options;
export const forClient = (options: ClientOptions): Parameters<typeof connect>[0] => options;

export interface LabelledTls extends NonNullable<ClientOptions['tls']> {
  readonly label: string;
}
