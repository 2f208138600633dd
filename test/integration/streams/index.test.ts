import test from 'ava';
import { importStateMachine } from '../../../lib/server/startup/open-state-machine.ts';
import {
  type Applied,
  type Change,
  type Config,
  ConfigError,
  decodeRequest,
  type Entry,
  type Logger,
  type NodeAddress,
  payloadOf,
  Raw,
  type Reply,
  type Request,
  type RunningNode,
  readString,
  readUint,
  runNode,
  type StateMachine,
  StorageError,
  TransportError,
  unpack,
} from '../../../streams/index.ts';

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
  const load = (name: string) =>
    importStateMachine(`data:text/javascript,export function ${name}() {}`);
  t.is((await load('openStateMachine')).name, 'openStateMachine');
  await t.throwsAsync(load('open'), { message: /must export a function named openStateMachine$/ });
});
