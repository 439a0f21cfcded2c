// Every use of Nest's private fields is in this file.
import { Reflector, type DiscoveryService, type ModulesContainer } from '@nestjs/core';
import { checkPrivateFields } from '../adapters/private-fields.js';

const tested = 'NestJS 11 and 12';

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkModules(modules: ModulesContainer): void {
  const module = [...modules.values()][0]!;
  checkPrivateFields(tested, module, ['distance', 'metatype', 'providers']);
  // A module's class is one of its providers.
  const fields = ['instance', 'isAlias', 'isDependencyTreeStatic', 'isTransient', 'metatype', 'token'];
  checkPrivateFields(tested, module.providers.get(module.metatype) ?? {}, fields);
}

/**
 * Nest starts modules by descending distance from the root, and stops them in reverse. Global modules all have the same
 * distance, so their order would otherwise depend on the order of imports.
 *
 * Nest 12.8 first sorts by `hooksPriority`. It assigns that before the first hook, so the setter ignores it.
 */
export function setDistance(modules: ModulesContainer, module: object, distance: number): void {
  for (const each of modules.values()) {
    if (each.metatype !== module) continue;
    each.distance = distance;
    if ('hooksPriority' in each)
      Object.defineProperty(each, 'hooksPriority', { get: () => distance, set: () => undefined, configurable: true });
  }
}

export function hasGateway(modules: ModulesContainer): boolean {
  const providers = [...modules.values()].flatMap((module) => [...module.providers.values()]);
  return providers.some(({ metatype }) => metatype && new Reflector().get('websockets:is_gateway', metatype) === true);
}

/** The application's providers and controllers. */
export const providersOf = (discovery: DiscoveryService) =>
  [...discovery.getProviders(), ...discovery.getControllers()].map((wrapper) => ({
    token: wrapper.token as unknown,
    instance: wrapper.instance as unknown,
    isAlias: wrapper.isAlias,
    isSingleton: wrapper.isDependencyTreeStatic() && !wrapper.isTransient,
  }));
