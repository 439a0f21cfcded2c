/** A name that somebody else has sent, for a log or an error: whole if it looks like a name, else escaped and cut. */
export function quoted(name: string): string {
  if (/^[\w.:-]{1,128}$/.test(name)) return `'${name}'`;
  const shown = JSON.stringify(name.slice(0, 100));
  return name.length > 100 ? `${shown}…` : shown;
}
