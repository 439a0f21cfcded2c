/**
 * A driver for unstorage.
 *
 * @packageDocumentation
 * @module coterie/unstorage
 */
export * from '@coterie/integrations/unstorage';
export { coterieDriver as default } from '@coterie/integrations/unstorage';
