import { expect, it } from 'vitest';
import { impliedType } from '../../src/layout.js';

const texts = {
  string: ['', 'hello', '007', '"quoted"', 'False', '1,2', '{a}'],
  number: ['3', ' -1.5e3\n', '9007199254740993'],
  boolean: ['true', 'false'],
  null: ['null'],
  array: ['[]', '["a"]'],
  object: ['{}', '{"a":1,"a":2}'],
};
const typedItems = { number: 0, boolean: false, array: [1], object: { a: 1 } };

it.each(Object.entries(texts))('never guesses the type of a text that reads as %s', (type, samples) => {
  for (const text of samples) {
    const over = (current: unknown): string => impliedType(text, current, 'name it');
    expect(over('')).toBe('text');
    for (const untyped of [undefined, null]) {
      if (type === 'string') expect(over(untyped)).toBe('text');
      else expect(() => over(untyped)).toThrow(`can be text or of type ${type}: name it`);
    }
    for (const [kept, current] of Object.entries(typedItems)) {
      if (type === kept) expect(over(current)).toBe('json');
      else expect(() => over(current)).toThrow(`must be of type ${kept}`);
    }
  }
});
