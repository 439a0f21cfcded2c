/**
 * A driver for unstorage.
 *
 * @packageDocumentation
 * @module coterie/unstorage
 */
export * from '@coterie/integrations/unstorage';
export { default } from '@coterie/integrations/unstorage';
