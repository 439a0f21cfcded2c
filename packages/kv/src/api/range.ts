// Accepts a bound of type `K | undefined`, so that a paging loop can use the same call for every page.
type Bounds<K> = { gte?: K | undefined; gt?: undefined } | { gt?: K | undefined; gte?: undefined };
type Ends<K> = { lt?: K | undefined; lte?: undefined } | { lte?: K | undefined; lt?: undefined };
type AtLeastOneBound<K> = { gte: K } | { gt: K } | { lt: K } | { lte: K };

/**
 * A range of keys, as a plain object.
 *
 * Bounds narrow a `prefix`, so `{ prefix, gt: lastKey }` selects the next page. `{ all: true }` selects every key of
 * the view.
 *
 * To keep a mistake from widening a delete, these are `ERR_INVALID_ARGUMENT`: `{}`, bounds that are all `undefined`, an
 * empty prefix or bound, and unknown properties.
 */
export type Range<K = string> =
  | { all: true; prefix?: undefined; gte?: undefined; gt?: undefined; lt?: undefined; lte?: undefined }
  | ({ prefix: K; all?: undefined } & Bounds<K> & Ends<K>)
  | ({ prefix?: undefined; all?: undefined } & AtLeastOneBound<K> & Bounds<K> & Ends<K>);
