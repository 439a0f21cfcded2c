import Protobuf from 'protobufjs';

// Static imports, so that a bundler includes the library.
export const protobuf = (): typeof Protobuf => Protobuf;
