import * as Grpc from '@grpc/grpc-js';
import Protobuf from 'protobufjs';

// Static imports, so that a bundler includes the libraries.
export const grpc = (): typeof Grpc => Grpc;
export const protobuf = (): typeof Protobuf => Protobuf;
