/**
 * A NestJS module. It needs the packages `@nestjs/common` and `@nestjs/core`.
 *
 * @packageDocumentation
 * @module coterie/nestjs
 */
export * from '@coterie/integrations/nestjs';
