import { loadConfig } from '../config/load.ts';
import type { Config } from '../config/schema.ts';

export type { Config } from '../config/schema.ts';
export type { NodeAddress } from '../config/values.ts';
export {
  decodeRequest,
  type ErrorReply as Refusal,
  errorReply as refuse,
  type Reply,
  type Request,
} from '../lib/protocol/client/request.ts';
export { unpack } from '../lib/protocol/msgpack/decode.ts';
export { Raw } from '../lib/protocol/msgpack/raw.ts';
export { readString, readUint } from '../lib/protocol/msgpack/scan.ts';
export { type Entry, payloadOf } from '../lib/raft/log/entry.ts';
export type { Applied, Change, StateMachine } from '../lib/storage/state-machine.ts';
export { ConfigError, StorageError, TransportError } from '../lib/util/errors.ts';
export { type Logger, SILENT } from '../lib/util/logger.ts';
export { type OpenStateMachine as OpenMachine, type RunningNode, runNode } from './run-node.ts';

/**
 * The configuration of a program that runs nodes itself (`raftmq/node`): its own settings, by path or by
 * section, and the defaults for all others. Neither the command line nor the environment is looked at.
 *
 *     const config = configured({ cluster: 'mine', data: 'data', nodes, 'raft.heartbeat': 100 });
 *     const node = await runNode(config, 1, SILENT);
 *
 * @throws {ConfigError} with all that is wrong.
 */
export function createConfig(settings: Readonly<Record<string, unknown>>): Config {
  return loadConfig({ settings });
}
