import type { Packr } from 'msgpackr';
import { msgpackr } from '#libraries';

/** Returns a lazily created packer of positional arrays. Each packer has its own buffer. */
export function packer(): () => Packr {
  let made: Packr | undefined;
  return () => (made ??= new (msgpackr().Packr)({ useRecords: false, moreTypes: false }));
}
