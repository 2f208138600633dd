/** The entry point `raftmq/node`, for applications that run nodes in their own process. */

import '../lib/util/require-node.ts';
import './startup/refuse-bundle.ts';
import './startup/traced-files.ts';

export type { Config } from '../config/schema.ts';
export type { NodeAddress } from '../config/values.ts';
export type { Remote } from '../lib/client/calls/remote-machine.ts';
export {
  type Context,
  defineMachine,
  type Machine,
  type QueryContext,
} from '../lib/machine/definition.ts';
export { Rejection } from '../lib/machine/rejection.ts';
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
export { decodeClock } from '../lib/raft/log-clock.ts';
export type { EmbeddedNode } from '../lib/server/embed/embedded-node.ts';
export type { ReplicateOptions } from '../lib/server/embed/options.ts';
export { createConfig } from '../lib/server/startup/create-config.ts';
export type { MemberOptions } from '../lib/server/startup/join.ts';
export type {
  Applied,
  ApplyBudget,
  Change,
  LogTime,
  StateMachine,
} from '../lib/storage/state-machine.ts';
export { ConfigError, IdentityError, StorageError, TransportError } from '../lib/util/errors.ts';
export { type Logger, SILENT } from '../lib/util/logger.ts';
export type {
  Leadership,
  Replica,
  ReplicaMember,
  RoleState,
} from './embed/types.ts';
export type { OpenStateMachine, RunningNode } from './startup/run-node.ts';
export { replicate, runMember, runNode, startNode } from './startup/start.ts';
