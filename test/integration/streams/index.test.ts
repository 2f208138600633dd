import test from 'ava';
import { importStateMachine } from '../../../lib/server/startup/open-state-machine.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import {
  type Applied,
  type Change,
  type Config,
  ConfigError,
  configured,
  createConfig,
  decodeRequest,
  type Entry,
  type ErrorReply,
  errorReply,
  type Logger,
  type NodeAddress,
  type OpenMachine,
  type OpenStateMachine,
  payloadOf,
  Raw,
  type Refusal,
  type Reply,
  type Request,
  type RunningNode,
  readString,
  readUint,
  refuse,
  runNode,
  SILENT,
  type StateMachine,
  StorageError,
  TransportError,
  unpack,
} from '../../../streams/index.ts';
import { openStateMachine } from '../../support/counting-machine.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('raftmq/node exports every released name', (t) => {
  // The build fails if one of these types is no longer exported.
  [] satisfies (Applied | Change | Config | Entry | Logger | NodeAddress)[];
  [] satisfies (Reply | Request | RunningNode | StateMachine)[];
  const classes = { ConfigError, Raw, StorageError, TransportError };
  const functions = { decodeRequest, payloadOf, readString, readUint, runNode, unpack };
  for (const [name, value] of Object.entries({ ...classes, ...functions })) {
    t.is(typeof value, 'function', name);
  }
});

test('a state machine module must export its factory as openStateMachine', async (t) => {
  const load = (name: string) => importStateMachine(`data:text/javascript,export function ${name}() {}`);
  t.is((await load('openStateMachine')).name, 'openStateMachine');
  await t.throwsAsync(load('open'), { message: /must export a function named openStateMachine$/ });
});
