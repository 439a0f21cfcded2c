import { connect, type Client } from 'coterie/client';

/** A cluster to connect to. It is passed to client processes as an argument, so it contains no secret. */
export interface Target {
  readonly urls: readonly string[];
  readonly cluster: string;
  readonly name?: string | undefined;
  readonly insecure?: boolean | undefined;
  /** Added to every key. */
  readonly prefix?: string | undefined;
  /** Reads the secret and certificates from the same environment variables as the `coterie` command. */
  readonly credentials?: boolean;
}

/** @throws CoterieError as `connect` */
export function connectTo({ urls, cluster, name, insecure, credentials = false }: Target): Promise<Client> {
  const variable = (suffix: string): string | undefined =>
    (credentials && process.env[`COTERIE_${suffix}`]) || undefined;
  const files = { caFile: variable('CA_FILE'), certFile: variable('CERT_FILE'), keyFile: variable('KEY_FILE') };
  const tls = Object.values(files).some((file) => file !== undefined) ? files : undefined;
  return connect({ urls, name, tls, cluster: { id: cluster, secret: variable('SECRET'), insecure } });
}
