import { CoterieError, type ErrorCode } from '@coterie/errors';
import type { WriteRequest } from '@coterie/kv/commands';
import { vi } from 'vitest';
import type { World } from './world.js';

export const refusal = (code: ErrorCode) => new CoterieError(code, { message: 'injected', outcome: 'not-applied' });

export const never = () => new Promise<never>(() => undefined);

/** Watches that are opened from now on deliver nothing, so a process learns of changes only from its calls. */
export function stallWatches({ engine }: World): void {
  vi.spyOn(engine, 'watch').mockReturnValue({ next: never, close: () => undefined });
}

/** Lets a competitor act just before each write of a kind. */
export function beforeEachWrite({ engine }: World, kind: WriteRequest['kind'], compete: () => unknown): void {
  const write = engine.write.bind(engine);
  let isCompeting = false;
  engine.write = async (request, control) => {
    if (request.kind === kind && !isCompeting) {
      isCompeting = true;
      await compete();
      isCompeting = false;
    }
    return write(request, control);
  };
}
