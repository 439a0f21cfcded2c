/**
 * The recipes alone. With `coterie/client`, a program that uses them loads no store and no native module.
 *
 * @packageDocumentation
 */
export * from '@coterie/recipes';
