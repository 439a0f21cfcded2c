import { createConfig, type AnyKv, type ConfigNamespace } from 'coterie';

/** The configuration of the checkout service. The two items must always change together. */
export interface Settings {
  provider: string;
  timeoutMs: number;
}

/** The service's namespace, on a peer or a remote client. */
export function settingsIn(kv: AnyKv): ConfigNamespace<Settings> {
  return createConfig(kv).namespace<Settings>('checkout/prod');
}
