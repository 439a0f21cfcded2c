import { invalid } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import type { GatewayEngine } from '@coterie/peer/gateway';
import type { User } from '../access/user.js';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Settings } from '../options.js';
import type { ActionResults, Actions, Reads } from '../protocol.js';
import type { Recorder } from './recorder.js';
import type { RefusedReleases } from './refused-releases.js';

/** What a route works with. */
export interface Call {
  readonly peer: Peer;
  readonly engine: GatewayEngine;
  readonly settings: Settings;
  readonly recorder: Recorder;
  readonly refusedReleases: RefusedReleases;
  readonly user: User;
}

export type ReadRoutes = {
  readonly [N in keyof Reads]: (input: Input<Reads[N][0]>, call: Call) => Promise<Reads[N][1]>;
};
export type ActionRoutes = {
  readonly [N in keyof Actions]: (
    input: Input<Actions[N]>,
    call: Call,
  ) => Promise<N extends keyof ActionResults ? Published<ActionResults[N]> : unknown>;
};

/** An action's result that is sent and logged. Any other is dropped, because it could contain secrets. */
export class Published<T extends object = object> {
  readonly fields: T;

  constructor(fields: T) {
    this.fields = fields;
  }
}

/** The fields of a request. Each getter checks the type, and throws `ERR_INVALID_ARGUMENT`. */
export class Input<T> {
  /** The text fields that were read. */
  readonly used = new Map<string, string>();
  readonly #fields: Readonly<Record<PropertyKey, unknown>>;

  constructor(fields: unknown) {
    if (!isPlainObject(fields)) throw invalid('request', 'must consist of JSON objects');
    this.#fields = fields;
  }

  has(name: keyof T): boolean {
    return this.#fields[name] !== undefined;
  }

  /** A missing text is empty. */
  text(name: keyof T & string, lengthMax: number = limits.fieldLength): string {
    const value = this.#fields[name] ?? '';
    if (typeof value !== 'string' || /\p{Surrogate}/u.test(value)) throw invalid(name, 'must be well-formed text');
    if (value.length > lengthMax) throw new HttpError(413, `'${name}' exceeds the limit of ${lengthMax} characters`);
    if (value !== '') this.used.set(name, value);
    return value;
  }

  number(name: keyof T & string): number {
    const value = this.#fields[name];
    if (typeof value === 'number' && value >= 0) return value;
    throw invalid(name, 'must be a number that is not negative');
  }

  integer(name: keyof T & string): number {
    const value = this.number(name);
    if (Number.isSafeInteger(value)) return value;
    throw invalid(name, 'must be an integer');
  }

  flag(name: keyof T & string): boolean {
    return this.#fields[name] === true;
  }

  list(name: keyof T & string): readonly unknown[] {
    const value = this.#fields[name];
    if (!Array.isArray(value)) throw invalid(name, 'must be a list');
    if (value.length <= limits.listLength) return value;
    throw new HttpError(413, `'${name}' exceeds the limit of ${limits.listLength} elements`);
  }

  object<N extends keyof T & string>(name: N): Input<NonNullable<T[N]>> {
    return new Input(this.#fields[name]);
  }
}
