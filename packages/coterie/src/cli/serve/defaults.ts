/** The defaults that `serve` and `restore` share, so that each finds what the other has created. */
export const defaultName = 'default';
export const defaultClusterId = 'default';
export const defaultDataDir = (name: string): string => `${name}.coterie`;
