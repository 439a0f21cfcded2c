import type { Packr } from 'msgpackr';
import { msgpackr } from '#libraries';

/** A packer of positional arrays, made when it is first needed. Each use of this function has a buffer of its own. */
export function packer(): () => Packr {
  let made: Packr | undefined;
  return () => (made ??= new (msgpackr().Packr)({ useRecords: false, moreTypes: false }));
}
