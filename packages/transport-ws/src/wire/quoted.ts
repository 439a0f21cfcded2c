/** Quotes a remote name for a log or an error. Anything but a plain name is escaped and truncated. */
export function quoted(name: string): string {
  if (/^[\w.:-]{1,128}$/.test(name)) return `'${name}'`;
  const shown = JSON.stringify(name.slice(0, 100));
  return name.length > 100 ? `${shown}…` : shown;
}
