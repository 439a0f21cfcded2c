import { createRequire } from 'node:module';
import type * as Grpc from '@grpc/grpc-js';
import type Protobuf from 'protobufjs';

// Node loads the libraries with the first gateway. Bundlers use `bundled.ts` instead: see `imports` in package.json.
const load = createRequire((import.meta as { readonly url?: string }).url ?? __filename);

export const grpc = (): typeof Grpc => load('@grpc/grpc-js') as typeof Grpc;
export const protobuf = (): typeof Protobuf => load('protobufjs') as typeof Protobuf;
