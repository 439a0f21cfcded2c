import { invalid } from '@coterie/errors';

/**
 * Checks fields that another library does not promise. Its peer range is open, so any release may be installed.
 *
 * @param tested the library and its tested versions
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkPrivateFields(tested: string, object: object, names: readonly string[]): void {
  const missing = names.filter((name) => Reflect.get(object, name) === undefined).join(', ');
  if (missing === '') return;
  throw invalid(object.constructor.name, `lacks ${missing}: install a tested version (${tested}), or upgrade Coterie`);
}
