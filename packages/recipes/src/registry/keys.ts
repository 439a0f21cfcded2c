import { areaOf, escaped, keyOf } from '../kernel/names.js';

/** The key prefix of a service's instances. */
export const instancesOf = (service: string): string => `${keyOf('service', service)}/`;

/** The key of an instance, and the key that announces its drain. */
export interface InstanceKeys {
  readonly instance: string;
  readonly leaving: string;
}

export function instanceKeys(service: string, id: string): InstanceKeys {
  return {
    instance: instancesOf(service) + escaped(id),
    leaving: `${keyOf('service-leaving', service)}/${escaped(id)}`,
  };
}

/** The key prefix of instances that are draining. */
export const leavingArea = areaOf('service-leaving');

/** The key prefix of readers: processes that pick instances and acknowledge drains. */
export const readersArea = areaOf('service-readers');
