/** The program of the engine's worker: a file, or CommonJS text that resolves `classic-level` from `base`. */
export type EngineProgram = { readonly file: string | URL } | { readonly text: string; readonly base: string };

/** The URL or path of the running module. A bundler that produces CommonJS leaves `import.meta` empty. */
export function ownLocation(meta: { readonly url?: string }): string {
  return meta.url ?? __filename;
}
