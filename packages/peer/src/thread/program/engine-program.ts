/** The program of the engine's worker: a file, or CommonJS text that resolves `classic-level` from `base`. */
export type EngineProgram = { readonly file: string | URL } | { readonly text: string; readonly base: string };
