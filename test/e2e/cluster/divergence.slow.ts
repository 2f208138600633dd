/** Lets one of three nodes diverge, and follows the remedy in its error word for word. */

import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { firstValueFrom } from 'rxjs';
import { type Client, connect } from '../../../lib/client/client.ts';
import { openDatabase } from '../../../lib/kv/open.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { computeDatabaseLimits } from '../../../lib/server/startup/limits.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import {
  createConfig,
  defineMachine,
  Rejection,
  replicate,
  startNode,
} from '../../../streams/index.ts';
import { raftmq } from '../../integration/cli/process.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until, withTimeout } from '../../support/wait.ts';

const IDS = [1, 2, 3];
const SETTINGS = { 'raft.election': [1000, 2000] };
const STOPPED = /node \d has stopped, because its state after entry \d+ differs from that of nodes/;
const REFUSED = /differs from that of a majority of its cluster\. To replace the node/;
/** The database computes a digest after this many entries. */
const DIGEST_ENTRIES = 4096;

/** Runs the commands of the remedy, and moves the directory aside. */
async function replaceAsAdvised(
  t: ExecutionContext,
  message: string,
  client: Client,
): Promise<void> {
  const [, id, path = ''] = /run raftmq remove (\d), move (\S+) aside/.exec(message) ?? [];
  const { members } = await client.members(PATIENT);
  const endpoints = members.map((member) => member.client).join();
  for (const argv of [['snapshot'], ['remove', `${id}`]]) {
    const { code, stderr } = await raftmq(
      t,
      ...argv,
      '--endpoints',
      endpoints,
      '--timeout',
      '60000',
    ).finish();
    t.is(code, 0, stderr);
  }
  renameSync(path, `${path}.aside`);
}

async function findLeader(client: Client): Promise<number> {
  const status = await until(
    'a leader',
    () => client.status(),
    ({ leader }) => leader !== null,
  );
  return Number(status.leader);
}

async function untilReplaced(client: Client): Promise<void> {
  const isWhole = ({ members }: Awaited<ReturnType<Client['members']>>): boolean =>
    members.filter(({ role }) => role === 'voter').length === IDS.length;
  await until('three voters', () => client.members(), isWhole);
  await until(
    'no alarm',
    () => client.status(),
    ({ differing }) => differing?.length === 0,
  );
}

function defineLine({ suffix = '', rejection = 'closed' } = {}) {
  return defineMachine({
    name: 'line',
    initial: () => ({ names: [] as string[] }),
    commands: {
      join: (state, name: string) => state.names.push(name + suffix),
      refuse() {
        throw new Rejection('CLOSED', rejection);
      },
    },
    queries: { sorted: (state) => state.names.sort(), all: (state) => state.names },
  });
}

async function startLines(t: ExecutionContext) {
  const { options } = await planCluster(t, IDS.length);
  const open = async (id: number, machine: ReturnType<typeof defineLine>) => {
    const replica = await replicate(machine, {
      ...options(id),
      settings: SETTINGS,
      autoJoin: true,
    });
    replica.closed.catch(() => {});
    t.teardown(() => replica.stop().catch(() => {}));
    await replica.ready;
    return replica;
  };
  const replicas = new Map<number, Awaited<ReturnType<typeof open>>>();
  const start = async (id: number, machine = defineLine()) =>
    void replicas.set(id, await open(id, machine));
  await Promise.all(IDS.map((id) => start(id)));
  const get = (id: number) => replicas.get(id) ?? t.fail(`node ${id} has not started`);
  const restart = (id: number, machine = defineLine()) =>
    get(id)
      .stop()
      .then(() => start(id, machine));
  return { start, restart, get };
}

for (const role of ['leader', 'follower']) {
  test.serial(
    `a ${role} whose query has changed its state stops, stays stopped and is replaced`,
    async (t) => {
      const { start, get } = await startLines(t);
      const leader = await findLeader(get(1).client);
      const id = role === 'leader' ? leader : (leader % 3) + 1;
      const [wrong, healthy] = [get(id), get((id % 3) + 1)];
      for (const name of ['zoe', 'ada']) await healthy.commands.join(name, PATIENT);
      await wrong.queries.sorted(undefined, PATIENT);
      await healthy.commands.join('max', PATIENT);
      const { message } = await t.throwsAsync(withTimeout(wrong.closed, 'no stop'), {
        message: STOPPED,
      });
      await t.throwsAsync(wrong.queries.all(undefined, { read: 'stale' }), { code: 'CLOSED' });
      t.is(
        await firstValueFrom(
          wrong.select(({ names }) => names),
          { defaultValue: null },
        ),
        null,
      );
      await t.throwsAsync(start(id), { code: 'CORRUPT', message: REFUSED });
      await healthy.commands.join('eve', PATIENT);

      await replaceAsAdvised(t, message, healthy.client);
      await start(id);
      await untilReplaced(healthy.client);
      for (const each of IDS)
        t.deepEqual(await get(each).queries.all(undefined, PATIENT), ['zoe', 'ada', 'max', 'eve']);
    },
  );
}

test.serial(
  'the last node with an old handler stops, and its replacement does not replay the old entries',
  async (t) => {
    const { start, restart, get } = await startLines(t);
    const changed = defineLine({ suffix: '!' });
    await get(1).commands.join('zoe', PATIENT);
    for (const id of [1, 2]) await restart(id, changed);
    await get(1).commands.join('ada', PATIENT);
    const { message } = await t.throwsAsync(withTimeout(get(3).closed, 'no stop'), {
      message: STOPPED,
    });
    await replaceAsAdvised(t, message, get(1).client);
    await start(3, changed);
    await untilReplaced(get(1).client);
    t.deepEqual(await get(3).queries.all(undefined, PATIENT), ['zoe', 'ada!']);
  },
);

test.serial('a node whose results differ, but not its state, keeps serving', async (t) => {
  const { restart, get } = await startLines(t);
  await restart(1, defineLine({ rejection: 'shut' }));
  await t.throwsAsync(get(1).commands.refuse(undefined, PATIENT), { code: 'CLOSED' });
  await until(
    'the alarm',
    () => get(1).client.status(),
    ({ differing }) => differing?.length === 2,
  );
  await get(1).commands.join('zoe', PATIENT);
  t.deepEqual(await get(1).queries.all(undefined, PATIENT), ['zoe']);
});

/** Gives a stopped node a wrong value, as if it had applied its last entry wrongly. */
async function damageDatabase(root: string): Promise<void> {
  const limits = computeDatabaseLimits(createConfig({}));
  const directory = join(root, 'db');
  const { machine } = await openDatabase({ directory, limits, lastLogIndex: Infinity });
  const { index, term } = machine.context.applied;
  machine.context.applied = { index: index - 1, term };
  const put = encodeRequest(1, 'put', { key: 'key', value: 'wrong value' });
  machine.apply([makeEntry(index, term, 'command', put)]);
  await machine.close();
}

async function writeUntilDigest(client: Client): Promise<void> {
  await Promise.all(
    Array.from({ length: DIGEST_ENTRIES }, (_, i) => client.put('other', i, PATIENT)),
  );
}

for (const runtime of ['async', 'threaded']) {
  test.serial(
    `${runtime}: a leader with a damaged value exits, is not backed up, and is replaced`,
    async (t) => {
      const data = temporaryDirectory(t);
      const nodes = await Promise.all(IDS.map((id) => freeAddress(id)));
      const config = join(data, 'config.json');
      writeFileSync(
        config,
        JSON.stringify({ data, nodes, runtime, raft: { election: [1000, 2000] } }),
      );
      const start = (id: number, ...more: string[]) =>
        raftmq(t, 'node', '--id', `${id}`, '--config', config, ...more);
      const endpoints = nodes.map((node) => node.client);
      await using client = connect({ endpoints, ...PATIENT });
      await using own = connect({ endpoints: endpoints.slice(2), follow: false, ...PATIENT });
      const readOwn = (value: string) =>
        until(
          value,
          () => own.get('key', { read: 'stale' }),
          (it) => it.value === value,
        );
      const [, , first] = IDS.map((id) => start(id));
      await until(
        'the first write',
        () => client.put('key', 'right value'),
        () => true,
      );
      await readOwn('right value');
      first?.signal('SIGTERM');
      await first?.finish();
      await damageDatabase(join(data, '3'));
      const damaged = start(3);
      await readOwn('wrong value');
      await until(
        'the transfer',
        () => client.transfer(3),
        () => true,
      );
      await writeUntilDigest(client);

      const { code, stderr } = await damaged.finish();
      t.is(code, 1);
      t.regex(stderr, STOPPED);
      t.is((await client.get('key')).value, 'right value');
      const backup = ['backup', join(data, '3'), '--as-is', '--out', join(data, 'backup')];
      for (const refused of [
        start(3, '--auto-join'),
        raftmq(t, ...backup),
        raftmq(t, 'doctor', join(data, '3')),
      ]) {
        const result = await refused.finish();
        t.is(result.code, 1, result.stderr);
        t.regex(result.stdout + result.stderr, REFUSED);
      }

      await replaceAsAdvised(t, stderr, client);
      start(3, '--join', endpoints[0] ?? '');
      await untilReplaced(client);
      await readOwn('right value');
    },
  );
}

test.serial(
  'startNode reports a damaged database through closed, and then refuses it',
  async (t) => {
    const { options, common } = await planCluster(t, IDS.length);
    const start = async (id: number) => {
      const node = await startNode({ ...options(id), settings: SETTINGS, autoJoin: true });
      node.closed.catch(() => {});
      t.teardown(() => node.stop().catch(() => {}));
      await node.ready;
      return node;
    };
    const [{ client }, , first] = await Promise.all([start(1), start(2), start(3)]);
    await client.put('key', 'right value', PATIENT);
    await first.client.get('key', PATIENT);
    await first.stop();
    await damageDatabase(join(common.data, '3'));
    const damaged = await start(3);
    await writeUntilDigest(client);
    const { message } = await t.throwsAsync(withTimeout(damaged.closed, 'no stop'), {
      code: 'CORRUPT',
      message: STOPPED,
    });
    await t.throwsAsync(start(3), { code: 'CORRUPT', message: REFUSED });
    await replaceAsAdvised(t, message, client);
    t.is((await (await start(3)).client.get('key', { read: 'stale' })).value, 'right value');
  },
);
