/** `engine-worker` with all its dependencies except `classic-level`. `scripts/bundle` fills it in. */
export const engineText: string = '';
