import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { pino } from 'pino';
import { Subscriber } from 'zeromq';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import {
  ConfigError,
  type EmbeddedNode,
  replicate,
  SILENT,
  startNode,
  TransportError,
} from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { bank } from '../../unit/machine/bank.ts';
import { PATIENT, planCluster } from '../machine/embedding.ts';

async function findPort(node: EmbeddedNode): Promise<number> {
  await node.ready;
  return Number((await node.client.members(PATIENT)).members[0]?.peer.split(':').at(-1));
}

test.serial('startNode needs only data, and passes events with their fields to pino', async (t) => {
  const lines: Record<string, unknown>[] = [];
  const logger = pino({}, { write: (line) => void lines.push(JSON.parse(line)) }).child({});
  await using node = await startNode({ data: temporaryDirectory(t), logger });
  await node.ready;
  t.like(await node.client.increment('n'), { value: 1 });
  const elected = await eventually(() => lines.find(({ role }) => role === 'leader') ?? false);
  t.like(elected, { level: 30, node: 1, event: 'role', term: 1, msg: 'became leader of term 1' });
});

test.serial('a single node keeps its ports while they are free, and moves otherwise', async (t) => {
  const { common, options } = await planCluster(t);
  const start = async (): Promise<number> => {
    await using node = await replicate(bank, common);
    await node.commands.book({ name: 'ada', amount: 1 }, PATIENT);
    return await findPort(node);
  };
  const port = await start();
  t.is(await start(), port);
  const other = createServer().listen(port, '127.0.0.1');
  t.teardown(() => other.close());
  await once(other, 'listening');
  t.not(await start(), port);
  const fixed = { ...options(), data: temporaryDirectory(t), members: { 1: `127.0.0.1:${port}` } };
  const error = await t.throwsAsync(startNode(fixed), { instanceOf: TransportError });
  t.like(error.cause, { code: 'EADDRINUSE' });
});

test.serial(
  'a replica reports a blocked event loop, and survives a logger that throws',
  async (t) => {
    const { common, find } = await planCluster(t);
    const logger = createLogger((level, event, fields) => {
      common.logger[level](event, fields);
      if (event === 'thread.blocked') throw new Error('planned');
    });
    const printed: string[] = [];
    const { error } = console;
    t.teardown(() => Object.assign(console, { error }));
    console.error = (_, line) => printed.push(line);
    await using node = await replicate(bank, { ...common, logger });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    const { blockedMs, election } = await eventually(() => find('thread.blocked') ?? false);
    t.true(Number(blockedMs) >= 300 && Number((election as number[])[0]) >= 2 * Number(blockedMs));
    t.regex(
      printed.join('\n'),
      /logger threw: planned\n.*event loop.* set raft\.election = \[\d+,\d+\]/,
    );
    t.is(await node.queries.balance('ada', PATIENT), 0);
  },
);

test('startNode explains invalid combinations of options', async (t) => {
  const members = { 1: '127.0.0.1:1', 2: '127.0.0.1:4' };
  const cases = [
    [{ members }, /several members belong to this host .* pass id/],
    [{ members: {} }, /members is empty/],
    [{ id: 2 }, /for a single node, omit id too/],
    [{ shared: 'yes' }, /shared must be true or false/],
    [{ autoJoin: true }, /autoJoin needs members/],
    [{ autoJoin: 'yes', members }, /autoJoin must be true or false/],
    [{ id: 3, autoJoin: true, members }, /no address for node 3; add its address/],
    [
      { id: 1, autoJoin: true, members, settings: { bootstrap: 'majority' } },
      /bootstrap to be all/,
    ],
    [{ listen: 'a:1', join: ['a:4'] }, /id must be an integer/],
  ] as const;
  for (const [options, message] of cases) {
    const starting = startNode({ data: 'unused', ...options } as never);
    await t.throwsAsync(starting, { instanceOf: ConfigError, message });
  }
});

test.serial(
  'a new single node skips the election timeout, unless its address is given',
  async (t) => {
    const settings = { 'raft.election': [500_000, 600_000] };
    const [port] = await freePorts(3);
    const members = { 1: `127.0.0.1:${port}` };
    const common = { settings, logger: SILENT };
    await using listed = await replicate(bank, { data: temporaryDirectory(t), members, ...common });
    await using free = await replicate(bank, { data: temporaryDirectory(t), ...common });
    await free.ready;
    // A former cluster may know this address, and needs time to report that the node lost its data.
    t.like(await listed.client.status(PATIENT), { role: 'follower', term: 0 });
  },
);

test.serial('an idle single node resumes its heartbeats for a new subscriber', async (t) => {
  await using node = await replicate(bank, {
    data: temporaryDirectory(t),
    logger: SILENT,
    secret: 'none',
  });
  await node.ready;
  const { members } = await node.client.members(PATIENT);
  await sleep(500);
  const socket = new Subscriber({ linger: 0, receiveTimeout: PATIENT.timeoutMs });
  t.teardown(() => socket.close());
  socket.subscribe('raft.heartbeat');
  socket.connect(String(members[0]?.events));
  for (let i = 0; i < 3; i += 1) t.is(String((await socket.receive())[0]), 'raft.heartbeat');
});
