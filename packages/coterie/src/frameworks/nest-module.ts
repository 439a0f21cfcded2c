import { invalid } from '@coterie/errors';
import type { CoterieKv, Logger } from '@coterie/kv';
import { Inject, Logger as NestLogger, type DynamicModule, type FactoryProvider } from '@nestjs/common';
import { DiscoveryModule, DiscoveryService } from '@nestjs/core';
import { openKv, whyUnavailable, type KvSource, type OpenedKv } from './kv-source.js';
import { CronScheduler } from './nest-cron.js';

/** Options of {@link CoterieModule.forRoot}. */
export type CoterieModuleOptions = KvSource;

/** Options of {@link CoterieModule.forRootAsync}. */
export interface CoterieModuleAsyncOptions {
  /** The modules that provide what `inject` names. */
  imports?: DynamicModule['imports'];
  /** The arguments of `useFactory`. */
  inject?: FactoryProvider['inject'];
  /** Returns the options. */
  useFactory(...args: never[]): CoterieModuleOptions | Promise<CoterieModuleOptions>;
}

/** The injection token of the application's `CoterieKv`. */
export const COTERIE = 'coterie:kv';

const openedToken = 'coterie:opened';

/** Injects the application's `CoterieKv`. */
export const InjectCoterie = (): PropertyDecorator & ParameterDecorator => Inject(COTERIE);

/** A health indicator for Terminus 11 or newer. */
export class CoterieHealthIndicator {
  readonly #kv: CoterieKv;

  constructor(kv: CoterieKv) {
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

/** A global module that provides the store, a health indicator and cron jobs. See `docs/frameworks.md`. */
// eslint-disable-next-line @typescript-eslint/no-extraneous-class -- Nest identifies a module by its class.
export class CoterieModule {
  /** Invalid options fail the application's start with ERR_INVALID_ARGUMENT. */
  static forRoot(options: CoterieModuleOptions): DynamicModule {
    return CoterieModule.forRootAsync({ useFactory: () => options });
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  static forRootAsync(options: CoterieModuleAsyncOptions): DynamicModule {
    if (typeof options?.useFactory !== 'function') throw invalid('useFactory', 'must be a function');
    const logger = nestLogger();
    const open = async (...args: never[]): Promise<object> => {
      const { kv, close } = await openKv(await options.useFactory(...args), logger, {});
      // Nest calls this after the server has closed, and for global modules last.
      return { kv, onApplicationShutdown: close };
    };
    return {
      module: CoterieModule,
      global: true,
      imports: [DiscoveryModule, ...(options.imports ?? [])],
      providers: [
        { provide: openedToken, inject: options.inject ?? [], useFactory: open },
        { provide: COTERIE, inject: [openedToken], useFactory: ({ kv }: OpenedKv) => kv },
        {
          provide: CoterieHealthIndicator,
          inject: [COTERIE],
          useFactory: (kv: CoterieKv) => new CoterieHealthIndicator(kv),
        },
        {
          provide: CronScheduler,
          inject: [COTERIE, DiscoveryService],
          useFactory: (kv: CoterieKv, discovery: DiscoveryService) => new CronScheduler(kv, discovery, logger),
        },
      ],
      exports: [COTERIE, CoterieHealthIndicator],
    };
  }
}
