import { resolve } from 'node:path';
import { invocation, shellWord } from '../invocation.js';
import { escapeControls } from '../text-encoding.js';
import type { Plan } from './plan.js';

/** The addresses of a running member. */
export interface Served {
  readonly name: string;
  readonly url: string | undefined;
  readonly http: readonly string[];
  readonly etcd: readonly string[];
  readonly consoles: readonly string[];
}

/** What is printed once the member is ready. A single unsecured member is a first try, so it also shows commands. */
export function greeting({ name, url, http, etcd, consoles }: Served, plan: Plan, script: string): string {
  const { cluster, listen, dataDir } = plan.peer;
  const lines = [
    `Member '${name}' of cluster '${cluster.id}' is ready.`,
    ...(url === undefined || url === '' ? [] : [`  address   ${url}`]),
    `  data      ${resolve(dataDir)}`,
    ...http.map((each) => `  metrics   ${each}/metrics`),
    ...consoles.map((each) => `  console   ${each}`),
    ...etcd.map((each) => `  etcd API  ${each}`),
  ];
  const alone = Object.keys(cluster.peers ?? {}).length === 1 && cluster.join === undefined;
  if (plan.standIn !== undefined) {
    lines.push('', 'It runs without its application. Commands reach it through its directory:');
    lines.push(`  ${invocation(script)} status --data-dir ${shellWord(dataDir)}`);
    lines.push('', 'Press Ctrl-C to stop it before you start the application.');
  } else if (alone && url !== undefined && cluster.secret === undefined && listen?.tls === undefined) {
    const target = `--urls ${shellWord(url)} --cluster ${cluster.id}${cluster.insecure === true ? ' --insecure' : ''}`;
    const coterie = invocation(script);
    const clusterText = `{ id: '${cluster.id}'${cluster.insecure === true ? ', insecure: true' : ''} }`;
    lines.push('', 'Try it in another terminal:');
    lines.push(`  ${coterie} put greeting hello ${target}`, `  ${coterie} get greeting ${target}`);
    lines.push('', 'Or from a program:', "  import { connect } from 'coterie';");
    lines.push(`  const client = await connect({ urls: ['${url}'], cluster: ${clusterText} });`);
    lines.push('', 'Press Ctrl-C to stop.');
  }
  return `${lines.map(escapeControls).join('\n')}\n`;
}
