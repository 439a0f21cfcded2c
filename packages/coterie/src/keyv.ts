/**
 * A storage adapter for Keyv and cache-manager.
 *
 * @packageDocumentation
 * @module coterie/keyv
 */
export * from '@coterie/integrations/keyv';
export { KeyvCoterie as default } from '@coterie/integrations/keyv';
