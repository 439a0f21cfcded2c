import { createHash } from 'node:crypto';
import { invalidWrite } from '@coterie/errors';
import { isPlainObject, kindOf } from '@coterie/kv';
import { configLimits } from '../limits.js';
import { checkName, deepFreeze, tooLarge } from '../values.js';

/** Selects instances for a gray release. An instance must meet all conditions of a rule, and any one of the rules. */
export interface GrayRule {
  /** Labels that the instance must have, with exactly these values. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** The share of instances, from 0 to 100 in steps of 0.01. Raising it only adds instances. */
  readonly percent?: number | undefined;
  /** The label that `percent` hashes. Default: `'instanceId'`, the id of the instance. */
  readonly key?: string | undefined;
}

/** An instance, as gray rules see it. */
export interface ConfigTarget {
  labels?: Readonly<Record<string, string>> | undefined;
  /** Should be stable across restarts. Without one, only a `percent` of 100 matches. */
  instanceId?: string | undefined;
}

const buckets = 10_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkPercent(percent: unknown): asserts percent is number {
  if (typeof percent !== 'number' || !(percent >= 0 && percent <= 100))
    throw invalidWrite('percent', 'must be a number from 0 to 100');
}

function labelsOf(labels: unknown): Readonly<Record<string, string>> {
  if (!isPlainObject(labels)) throw invalidWrite('labels', `must be a plain object, not ${kindOf(labels)}`);
  for (const [name, value] of Object.entries(labels))
    if (typeof value !== 'string') throw invalidWrite(`labels.${name}`, `must be a string, not ${kindOf(value)}`);
  return limited('labels', { ...labels } as Record<string, string>);
}

function limited<T>(what: string, value: T): T {
  if (Buffer.byteLength(JSON.stringify(value)) > configLimits.rulesBytes)
    throw tooLarge(`the size of the ${what}`, configLimits.rulesBytes, 'bytes');
  return deepFreeze(value);
}

/** A validated copy of a target. @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE */
export function targetOf({ labels = {}, instanceId }: ConfigTarget): ConfigTarget {
  if (instanceId !== undefined) checkName('instanceId', instanceId);
  return { labels: labelsOf(labels), instanceId };
}

/** A validated copy of rules. @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE */
export function rulesOf(rules: unknown): readonly GrayRule[] {
  if (!Array.isArray(rules) || rules.length === 0)
    throw invalidWrite('rules', "must be a non-empty array, such as [{ percent: 10 }] or [{ labels: { zone: 'eu' } }]");
  return limited('rules', Array.from(rules, ruleOf));
}

function ruleOf(rule: unknown): GrayRule {
  if (!isPlainObject(rule)) throw invalidWrite('rules', `must contain plain objects, not ${kindOf(rule)}`);
  const { labels, percent, key, ...rest } = rule;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) throw invalidWrite('rules', `have the fields labels, percent and key, not '${unknown}'`);
  if (percent !== undefined) checkPercent(percent);
  if (key !== undefined) checkName('key', key);
  if (key !== undefined && percent === undefined) throw invalidWrite('key', 'requires percent in the same rule');
  const required = labels === undefined ? {} : labelsOf(labels);
  const hasLabels = Object.keys(required).length > 0;
  // An empty rule would select every instance.
  if (!hasLabels && percent === undefined) throw invalidWrite('rules', 'must each have a label or a percent');
  return {
    ...(hasLabels && { labels: required }),
    ...(percent !== undefined && { percent }),
    ...(key !== undefined && { key }),
  };
}

/** Why one of the rules selects the target; undefined if none does. */
function matchOf(gray: { id: string; rules: readonly GrayRule[] }, target: ConfigTarget): string | undefined {
  const { labels = {}, instanceId } = target;
  const label = (name: string): string | undefined => (Object.hasOwn(labels, name) ? labels[name] : undefined);
  for (const { labels: required = {}, percent, key = 'instanceId' } of gray.rules) {
    if (Object.entries(required).some(([name, value]) => label(name) !== value)) continue;
    const reasons = Object.entries(required).map(([name, value]) => `label ${name}=${value}`);
    if (percent === 100) reasons.push('100 % of instances');
    else if (percent !== undefined) {
      const subject = key === 'instanceId' ? instanceId : label(key);
      if (subject === undefined) continue;
      const bucket = createHash('sha256').update(`${gray.id}\n${subject}`).digest().readUIntBE(0, 6) % buckets;
      if (bucket >= Math.round((percent * buckets) / 100)) continue;
      reasons.push(`bucket ${bucket} of ${buckets} is within ${percent} %`);
    }
    return reasons.join(', ');
  }
  return undefined;
}

/** The first gray that selects the target, and the explanation for operators. */
export function select<G extends { name: string; id: string; rules: readonly GrayRule[] }>(
  grays: readonly G[],
  target: ConfigTarget,
): { readonly gray: G | undefined; readonly reason: string } {
  for (const gray of grays) {
    const match = matchOf(gray, target);
    if (match !== undefined) return { gray, reason: `gray '${gray.name}': ${match}` };
  }
  return { gray: undefined, reason: grays.length === 0 ? 'main release' : 'main release: no gray rule matches' };
}
