/** The entry point `raftmq/node`, for applications that run nodes in their own process. */

export type { Config } from '../config/schema.ts';
export type { NodeAddress } from '../config/values.ts';
export {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../lib/protocol/client/request.ts';
export { unpack } from '../lib/protocol/msgpack/decode.ts';
export { Raw } from '../lib/protocol/msgpack/raw.ts';
export { readString, readUint } from '../lib/protocol/msgpack/scan.ts';
export { type Entry, payloadOf } from '../lib/raft/log/entry.ts';
export { createConfig } from '../lib/server/create-config.ts';
export type { Applied, ApplyBudget, Change, StateMachine } from '../lib/storage/state-machine.ts';
export { ConfigError, StorageError, TransportError } from '../lib/util/errors.ts';
export { type Logger, SILENT } from '../lib/util/logger.ts';
export * from './deprecated.ts';
export { type OpenStateMachine, type RunningNode, runNode } from './run-node.ts';
