import { invalid } from '@coterie/errors';
import { checkSecretTls, checkTlsOptions } from '@coterie/transport-ws/parts';
import { type PeerOptions } from './peer-options.js';
import { isObject } from './value-checks.js';

/** @param serves whether the peer has its own port */
export function checkTls(tls: unknown, serves: boolean): void {
  checkTlsOptions('listen.tls', tls);
  if (!isObject(tls)) return;
  const example = "{ certFile: 'tls.crt', keyFile: 'tls.key', caFile: 'ca.crt' }";
  const has = (...names: readonly string[]): boolean => names.some((name) => tls[name] !== undefined);
  if (serves && !(has('cert', 'certFile') && has('key', 'keyFile')) && !has('pfx'))
    throw invalid('listen.tls', `needs a certificate and its key: ${example}`);
}

/** Checks what `listen.tls: 'secret'` requires of the other options, which are valid otherwise. */
export function checkSecretMode({ listen, advertise, cluster, clients }: PeerOptions): void {
  if (listen?.tls !== 'secret') return;
  checkSecretTls('listen.tls', 'cluster.secret', cluster.secret);
  for (const [name, { secret }] of Object.entries(clients ?? {}))
    checkSecretTls('listen.tls', `clients.${name}.secret`, secret);
  if (listen.server !== undefined && !(isObject(listen.server) && 'setSecureContext' in listen.server))
    throw invalid('listen.server', "must be an HTTPS server with listen.tls 'secret': use listen.port instead");
  if (cluster.lenient === true) return;
  const refusePlain = (argument: string, url: string | undefined): void => {
    if (url !== undefined && new URL(url).protocol === 'ws:')
      throw invalid(argument, `${url} is not encrypted: with listen.tls 'secret', write wss://`);
  };
  refusePlain('advertise', advertise);
  for (const [name, url] of Object.entries(cluster.peers ?? {})) refusePlain(`cluster.peers.${name}`, url);
  for (const [at, url] of (cluster.join ?? []).entries()) refusePlain(`cluster.join[${at}]`, url);
}
