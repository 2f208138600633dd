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

test('the deprecated exports of raftmq/node are aliases of their replacements', (t) => {
  t.is(configured, createConfig);
  t.is(refuse, errorReply);
  const reply: ErrorReply = refuse('BUSY', 'retry') satisfies Refusal;
  t.like(reply, { ok: false, code: 'BUSY' });
});

test('the deprecated members of a running node mirror their replacements', async (t) => {
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = [{ id: 1, peer, client, events }];
  const open: OpenStateMachine = openStateMachine satisfies OpenMachine;
  const node = await runNode(createConfig({ data: temporaryDirectory(t), nodes }), 1, SILENT, open);
  await node.stop();
  t.is(node.ended, node.closed);
  t.deepEqual([node.listens, node.endpoints], new Array(2).fill({ peer, client, events }));
  t.like(node.status(), { id: 1 });
  t.is(node.view(), node.status());
});

for (const name of ['openStateMachine', 'openMachine']) {
  test(`a state machine module can export its factory as ${name}`, async (t) => {
    const open = await importStateMachine(`data:text/javascript,export function ${name}() {}`);
    t.is(open.name, name);
  });
}
