/* eslint-disable @typescript-eslint/no-extraneous-class -- Nest identifies a module by its class. */
import { invalid } from '@coterie/errors';
import { checkOptionNames, isPlainObject, type Kv, type Logger } from '@coterie/kv';
import { pause } from '@coterie/system';
import { Inject, Logger as NestLogger, type DynamicModule, type FactoryProvider } from '@nestjs/common';
import { DiscoveryModule, DiscoveryService, ModulesContainer } from '@nestjs/core';
import { openKv, whyUnavailable, type KvSource } from './kv-source.js';
import { CronScheduler } from './nest-cron.js';
import { checkModules, hasGateway, setDistance } from './nest-internals.js';

/** Options of {@link CoterieModule.forRoot}. */
export interface CoterieModuleOptions extends KvSource {
  /** Whether this process runs the methods with `@CoterieCron`. Turn it off in scripts and tests. Default true. */
  cron?: boolean | undefined;
}

/** Options of {@link CoterieModule.forRootAsync}. */
export interface CoterieModuleAsyncOptions {
  /** The modules that provide what `inject` names. */
  imports?: DynamicModule['imports'];
  /** The arguments of `useFactory`. */
  inject?: FactoryProvider['inject'];
  /** Returns the options. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- Nest's own type: a caller needs no annotation.
  useFactory(...args: any[]): CoterieModuleOptions | Promise<CoterieModuleOptions>;
}

/** The injection token of the application's `Kv`. */
export const COTERIE = 'coterie:kv';

/** Nest does not await the `handleDisconnect` of a gateway, so the store stays open this long for it. */
const disconnectMs = 500;

/** Injects the application's `Kv`. */
export const InjectCoterie = (): PropertyDecorator & ParameterDecorator => Inject(COTERIE);

/** A health indicator for Terminus 11 or newer. */
export class CoterieHealthIndicator {
  readonly #kv: Kv;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** Is up if a quorum confirms a read within 800 ms. Use it for readiness: a restart cannot restore a quorum. */
  async isHealthy<Key extends string = 'coterie'>(
    key = 'coterie' as Key,
  ): Promise<Record<Key, { status: 'up' | 'down'; reason?: string }>> {
    const reason = await whyUnavailable(this.#kv);
    return { [key]: reason === undefined ? { status: 'up' } : { status: 'down', reason } } as never;
  }
}

/** Nest's logger takes the message first, and prints each further argument on a line of its own. */
function nestLogger(): Logger {
  const logger = new NestLogger('Coterie');
  const level =
    (method: 'debug' | 'log' | 'warn' | 'error') =>
    (fields: object, message = ''): void =>
      logger[method](Object.keys(fields).length === 0 ? message : `${message} ${JSON.stringify(fields)}`);
  return { debug: level('debug'), info: level('log'), warn: level('warn'), error: level('error') };
}

/** False for a mock, even one that has every method. */
const isStore = (kv: Partial<Kv> | null): boolean => typeof kv?.txn === 'function' && isPlainObject(kv.op);

/** The module's state in one application. It closes the store after the server and the hooks of all other modules. */
class State {
  /** Set when the module opens the store. */
  cron: boolean | undefined;
  close: (() => Promise<void>) | undefined;
  readonly options: () => Promise<CoterieModuleOptions>;
  readonly #modules: ModulesContainer;

  constructor(modules: ModulesContainer, options: State['options']) {
    checkModules(modules);
    this.options = options;
    this.#modules = modules;
    setDistance(modules, CoterieModule, Infinity);
  }

  async onApplicationShutdown(): Promise<void> {
    if (this.close === undefined) return;
    if (hasGateway(this.#modules)) await pause(disconnectMs);
    await this.close();
  }
}

/** Starts after all other modules and stops before them, because jobs use their providers. */
class CoterieCronModule {
  static create(logger: Logger): DynamicModule {
    const useFactory = (kv: Kv, state: State, discovery: DiscoveryService, modules: ModulesContainer): object => {
      setDistance(modules, CoterieCronModule, -Infinity);
      const isEnabled = async (): Promise<boolean> => {
        if (state.cron !== undefined) return state.cron;
        // A test has replaced the store. It may lack the configuration that the options need.
        return isStore(kv) && (await state.options().catch(() => undefined))?.cron !== false;
      };
      return state.cron === false ? {} : new CronScheduler(kv, discovery, logger, isEnabled);
    };
    const inject = [COTERIE, State, DiscoveryService, ModulesContainer];
    const providers = [{ provide: CronScheduler, inject, useFactory }];
    return { module: CoterieCronModule, imports: [DiscoveryModule], providers };
  }
}

/** A global module that provides the store, a health indicator and cron jobs. See `docs/integrations/frameworks.md`. */
export class CoterieModule {
  /** Invalid options fail the application's start with ERR_INVALID_ARGUMENT. */
  static forRoot(options: CoterieModuleOptions): DynamicModule {
    return CoterieModule.forRootAsync({ useFactory: () => options });
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  static forRootAsync(options: CoterieModuleAsyncOptions): DynamicModule {
    if (typeof options?.useFactory !== 'function') throw invalid('useFactory', 'must be a function');
    checkOptionNames('', options, { imports: true, inject: true, useFactory: true });
    const logger = nestLogger();
    const inject = options.inject ?? [];
    const optional = inject.map((token) => ({ token, ...(typeof token === 'object' && token), optional: true }));
    const stateOf = (modules: ModulesContainer, ...args: unknown[]) =>
      new State(modules, async () => options.useFactory(...args));
    // Only the provider of `COTERIE` opens the store, so that a test can replace it.
    const open = async (state: State, ...args: unknown[]): Promise<Kv> => {
      const source = await options.useFactory(...args);
      state.cron = source?.cron ?? true;
      if (typeof state.cron !== 'boolean') throw invalid('cron', 'must be a boolean');
      const { kv, close } = await openKv(source, logger, { cron: true });
      if (source.kv === undefined) state.close = close;
      return kv;
    };
    return {
      module: CoterieModule,
      global: true,
      imports: [CoterieCronModule.create(logger), ...(options.imports ?? [])],
      providers: [
        { provide: State, inject: [ModulesContainer, ...(optional as typeof inject)], useFactory: stateOf },
        { provide: COTERIE, inject: [State, ...inject], useFactory: open },
        {
          provide: CoterieHealthIndicator,
          inject: [COTERIE],
          useFactory: (kv: Kv) => new CoterieHealthIndicator(kv),
        },
      ],
      exports: [COTERIE, CoterieHealthIndicator, State],
    };
  }
}
