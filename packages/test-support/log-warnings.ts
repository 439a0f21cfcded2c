// A setup file of the quick tests. Many of them provoke Coterie's process warnings on purpose, which Node would write
// straight to stderr. Through `console`, a warning belongs to the running test, and a reporter can show it only if that
// test fails. Other warnings, such as deprecations and listener leaks, are always printed.
type Warning = Error & { code?: string; detail?: string };

// Node's printer is the first listener. Files that share a process run this again, and then find the replacement.
const [print] = process.listeners('warning');

function logWarning(warning: Warning): void {
  const { name, code, message, detail } = warning;
  if (name !== 'CoterieWarning') print?.(warning);
  else console.warn(`${code ? `[${code}] ` : ''}${name}: ${message}${detail ? `\n${detail}` : ''}`);
}

if (print !== undefined && print.name !== logWarning.name)
  process.off('warning', print).prependListener('warning', logWarning);
