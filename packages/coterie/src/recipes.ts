/**
 * The recipes alone. With `coterie/client`, a program that uses them loads no store and no native module.
 *
 * @packageDocumentation
 * @module coterie/recipes
 */
export * from '@coterie/recipes';
