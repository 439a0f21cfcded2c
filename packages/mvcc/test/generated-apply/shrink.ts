/** Removes list items anywhere in a JSON value, outermost first, until no single one can go while it still fails. */
export async function shrink<T>(failing: T, fails: (candidate: T) => Promise<boolean>): Promise<T> {
  const root = JSON.parse(JSON.stringify(failing)) as T;
  const pass = async (node: unknown): Promise<number> => {
    if (typeof node !== 'object' || node === null) return 0;
    const list: unknown[] = Array.isArray(node) ? node : [];
    let removed = 0;
    for (let at = list.length - 1; at >= 0; at--) {
      const [item] = list.splice(at, 1);
      if (await fails(root)) removed++;
      else list.splice(at, 0, item);
    }
    for (const child of Object.values(node)) removed += await pass(child);
    return removed;
  };
  while ((await pass(root)) > 0);
  return root;
}
