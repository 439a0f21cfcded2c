// A Nest application on an installed `coterie`, with the settings that `nest new` generates.
import fs from 'node:fs';
import path from 'node:path';
import { pinned } from './versions.mjs';

/** @typedef {import('./folder.mjs').Folder} Folder */

/** What Nest 11 needs besides the libraries of the integrations. */
export const nest11 = [
  ...pinned('@nestjs/terminus', '@nestjs/testing'),
  '@types/jest@30.0.0',
  'ts-jest@29.4.15',
  'typescript@5.9.3',
];

export const nest12 = [
  ...['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@12.8.0`),
  '@nestjs/terminus@12.2.0',
  ...pinned('@nestjs/throttler', 'reflect-metadata', 'rxjs', 'typescript', '@types/node'),
];

const compilerOptions = {
  module: 'nodenext',
  moduleResolution: 'nodenext',
  target: 'ES2023',
  esModuleInterop: true,
  isolatedModules: true,
  declaration: true,
  emitDecoratorMetadata: true,
  experimentalDecorators: true,
  skipLibCheck: true,
  strict: true,
  rootDir: 'src',
  outDir: 'dist',
  types: ['node'],
};

const jest = {
  moduleFileExtensions: ['js', 'json', 'ts'],
  rootDir: 'src',
  testRegex: '.*\\.spec\\.ts$',
  transform: { '^.+\\.(t|j)s$': 'ts-jest' },
  testEnvironment: 'node',
};

const application = `import assert from 'node:assert/strict';
import { Controller, Get, Global, Injectable, Module, type INestApplication } from '@nestjs/common';
import { APP_GUARD } from '@nestjs/core';
import { HealthCheck, HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler';
import type { Kv, CronRun } from 'coterie';
import { COTERIE, CoterieCron, CoterieHealthIndicator, CoterieModule, InjectCoterie } from 'coterie/nestjs';
import type { CoterieModuleOptions } from 'coterie/nestjs';
import { CoterieThrottlerStorage } from 'coterie/rate-limit';

// It uses the store without injecting it, so Nest sees no dependency.
@Injectable()
class Cleanup {
  readonly tasks: (() => Promise<unknown>)[] = [];

  async onApplicationShutdown() {
    for (const task of this.tasks) await task();
  }
}

@Global()
@Module({ providers: [Cleanup], exports: [Cleanup] })
class Housekeeping {}

@Injectable()
class Reports {
  savedAtShutdown = false;
  savedByGlobalModule = false;
  constructor(@InjectCoterie() readonly kv: Kv, cleanup: Cleanup) {
    cleanup.tasks.push(async () => (this.savedByGlobalModule = (await kv.put('cleaned', 'yes')).ok));
  }

  @CoterieCron('* * * * * *')
  async report(run: CronRun<Kv>) {
    await run.kv.put('report', 'done');
  }

  async onApplicationShutdown() {
    this.savedAtShutdown = (await this.kv.put('stopped', 'yes')).ok;
  }
}

@Controller()
class Home {
  constructor(
    @InjectCoterie() private readonly kv: Kv,
    private readonly health: HealthCheckService,
    private readonly coterie: CoterieHealthIndicator,
  ) {}

  @Get('report')
  async report() {
    return (await this.kv.get('report'))?.value;
  }

  @Get('health')
  @HealthCheck()
  check() {
    return this.health.check([() => this.coterie.isHealthy()]);
  }
}

const options = (dataDir: string): CoterieModuleOptions => ({ sharedPeer: { name: 'a', dataDir, cluster: { id: 'shop', solo: true } } });

@Module({ providers: [{ provide: 'dataDir', useFactory: () => 'data/' + Math.random() }], exports: ['dataDir'] })
class Settings {}

@Module({
  imports: [
    TerminusModule,
    ThrottlerModule.forRootAsync({
      inject: [COTERIE],
      useFactory: (kv: Kv) => ({
        throttlers: [{ ttl: 60_000, limit: 2 }],
        storage: new CoterieThrottlerStorage(kv),
      }),
    }),
  ],
  controllers: [Home],
  providers: [Reports, { provide: APP_GUARD, useClass: ThrottlerGuard }],
})
class Shop {}

@Module({ imports: [Housekeeping, CoterieModule.forRoot(options('data/' + Math.random())), Shop] })
export class WithOptions {}

@Module({ imports: [CoterieModule.forRootAsync({ imports: [Settings], inject: ['dataDir'], useFactory: options }), Housekeeping, Shop] })
export class WithFactory {}

export async function exercise(app: INestApplication): Promise<void> {
  await app.listen(0, '127.0.0.1');
  const [url, reports] = [await app.getUrl(), app.get(Reports)];
  try {
    for await (const _ of reports.kv.watch('report', { fromRevision: 1, signal: AbortSignal.timeout(30_000) })) break;
    assert.equal(await (await fetch(url + '/report')).text(), 'done');
    assert.equal((await fetch(url + '/report')).status, 200);
    assert.equal((await fetch(url + '/report')).status, 429);
    assert.equal((await reports.kv.range({ prefix: 'rate-limit/' })).entries.length, 1);
    assert.match(await (await fetch(url + '/health')).text(), /^{"status":"ok","info":{"coterie":{"status":"up"/);
  } finally {
    await app.close();
  }
  assert.ok(reports.savedAtShutdown);
  assert.ok(reports.savedByGlobalModule);
  await assert.rejects(reports.kv.get('report'), { code: 'ERR_CLOSED' });
}
`;

const main = `import { NestFactory } from '@nestjs/core';
import { exercise, WithFactory, WithOptions } from './app.js';

async function bootstrap() {
  for (const module of [WithOptions, WithFactory]) {
    await exercise(await NestFactory.create(module, { logger: ['error'] }));
    console.log(module.name);
  }
}
void bootstrap();
`;

const spec = `import { Test } from '@nestjs/testing';
import { exercise, WithFactory, WithOptions } from './app';

it.each([WithOptions, WithFactory])('%p', async (module) => {
  await exercise((await Test.createTestingModule({ imports: [module] }).compile()).createNestApplication());
}, 60_000);
`;

/**
 * Compiles the application with the folder's TypeScript, and runs it until it exits by itself.
 *
 * @param {Folder} folder
 * @param {'commonjs' | 'module'} type
 * @returns {string} the names of the root modules that passed
 */
export function nestApplication(folder, type) {
  fs.mkdirSync(path.join(folder.path, 'nest/src'), { recursive: true });
  folder.write('nest/package.json', JSON.stringify({ type, jest }));
  folder.write('nest/tsconfig.json', JSON.stringify({ compilerOptions, exclude: ['dist', '**/*.spec.ts'] }));
  folder.write('nest/src/app.ts', application);
  folder.write('nest/src/main.ts', main);
  folder.run(folder.runtime.node, 'node_modules/typescript/bin/tsc', '--project', 'nest');
  return folder.run(folder.runtime.node, 'nest/dist/main.js');
}

/**
 * Tests the application that `nestApplication` wrote, with jest and ts-jest.
 *
 * @param {Folder} folder
 * @returns {number} how many tests passed
 */
export function nestTests(folder) {
  folder.write('nest/src/app.spec.ts', spec);
  const args = ['node_modules/jest/bin/jest.js', '--config=nest/package.json', '--json'];
  return JSON.parse(folder.run(folder.runtime.node, ...args)).numPassedTests;
}
