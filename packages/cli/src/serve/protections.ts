import { invalid } from '@coterie/errors';
import type { SettingName, Settings } from './settings.js';

/** The settings without which a member is less secure or less durable, and those that can replace each. */
const protections: ReadonlyMap<string, readonly SettingName[]> = new Map<SettingName, readonly SettingName[]>([
  ['config', ['config-file']],
  ['data-dir', []],
  ['secret', ['secret-file']],
  ['secret-file', ['secret']],
  ['tls', ['cert-file', 'peer-cert-file']],
  ['cert-file', ['tls']],
  ['key-file', ['tls']],
  ['ca-file', []],
  ['trusted-ca-file', ['ca-file']],
  ['peer-trusted-ca-file', []],
  ['backup-to', []],
  ['backup-encrypt-to', []],
]);

/** Templates for etcd list every setting, and leave those of TLS empty if it is off. */
const certificateOf: ReadonlyMap<string, SettingName> = new Map<SettingName, SettingName>([
  ['trusted-ca-file', 'cert-file'],
  ['peer-trusted-ca-file', 'peer-cert-file'],
]);

/**
 * An empty or misspelt setting shows that the user wants it, so another source must provide it if it protects the
 * member. Any other one counts as unset.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function refuseLostProtection(settings: Settings): void {
  for (const [name, { origin, problem }] of settings.unusable) {
    const replacements = protections.get(name);
    if (replacements === undefined || settings.has(name as SettingName, ...replacements)) continue;
    const certificate = certificateOf.get(name);
    if (certificate === undefined || settings.has(certificate)) throw invalid(origin, problem!);
  }
}
