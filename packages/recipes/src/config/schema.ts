import { CoterieError, describeThrown, invalidWrite } from '@coterie/errors';
import { plainEntriesOf, secretKeysOf, type Content } from './content.js';

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type SchemaResult<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** A validator that implements Standard Schema (https://standardschema.dev), such as Zod, Valibot or ArkType. */
export interface StandardSchema<T> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    validate(value: unknown): SchemaResult<T> | Promise<SchemaResult<T>>;
    readonly types?: { readonly input: unknown; readonly output: T } | undefined;
  };
}

interface Issue {
  readonly path: readonly string[];
  readonly message: string;
}

const issuesInMessage = 10;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkSchema(schema: unknown): void {
  if (typeof (schema as Partial<StandardSchema<unknown>> | null)?.['~standard']?.validate !== 'function')
    throw invalidWrite('schema', 'must implement Standard Schema, as Zod, Valibot and ArkType schemas do');
}

/** Runs a schema over items and decrypted secrets. The issues contain no secret. */
export async function validate(
  schema: StandardSchema<object>,
  content: Content,
  clear: ReadonlyMap<string, string>,
): Promise<{ readonly value?: object; readonly issues: readonly Issue[] }> {
  let result: SchemaResult<object>;
  try {
    // A copy, because some validators write defaults into their input.
    const input = Object.fromEntries([...structuredClone(plainEntriesOf(content)), ...clear]);
    result = await schema['~standard'].validate(input);
  } catch (error) {
    // An exception can quote a part of a secret, as those of JSON.parse do, so it cannot be redacted.
    return {
      issues: [{ path: [], message: `the schema threw ${clear.size > 0 ? 'an exception' : describeThrown(error)}` }],
    };
  }
  if (result.issues === undefined) {
    if (typeof result.value === 'object' && result.value !== null) return { value: result.value, issues: [] };
    return { issues: [{ path: [], message: 'the output of the schema is not an object' }] };
  }
  const secretKeys = new Set(secretKeysOf(content));
  const issues = result.issues.map(({ path: segments = [], message }): Issue => {
    const path = Array.from(segments, (segment) => String(typeof segment === 'object' ? segment.key : segment));
    const [key] = path;
    if (key !== undefined && secretKeys.has(key))
      return { path: [key], message: clear.has(key) ? 'the secret is invalid' : 'the secret needs a cipher' };
    const quotesSecret = [...clear.values()].some((text) => text !== '' && message.includes(text));
    return { path, message: quotesSecret ? 'invalid (the message is hidden because it quotes a secret)' : message };
  });
  return { issues: issues.length > 0 ? issues : [{ path: [], message: 'invalid' }] };
}

/** The error for items that fail their schema. */
export function schemaError(subject: string, issues: readonly Issue[]): CoterieError<'ERR_INVALID_ARGUMENT'> {
  const shown = issues
    .slice(0, issuesInMessage)
    .map(({ path, message }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`));
  if (issues.length > shown.length) shown.push(`and ${issues.length - shown.length} more`);
  const message = `${subject} does not match the schema: ${shown.join('; ')}`;
  return new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'items', issues, outcome: 'not-applied' });
}
