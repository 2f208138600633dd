import { readdirSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { firstValueFrom } from 'rxjs';
import { formatMemberTable } from '../../../lib/cli/member-table.ts';
import { connect } from '../../../lib/client/client.ts';
import { freeAddress as freeNodeAddress, freePorts } from '../../../lib/util/free-ports.ts';
import {
  createConfig,
  defineMachine,
  Rejection,
  replicate,
  runNode,
  SILENT,
  startNode,
} from '../../../streams/index.ts';
import { freeAddress, PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, until } from '../../support/wait.ts';
import { openStateMachine as openBlobMachine } from '../backup/blob-machine.ts';

const v1 = defineMachine({
  name: 'shop',
  initial: () => ({ total: 0, extra: null as unknown }),
  commands: {
    buy: (state, n: number) => (state.total += n),
    link(state, text: string | null) {
      state.extra = text && new URL(text);
    },
  },
  queries: { time: (_, __: undefined, context) => context },
  check: {
    buy(n) {
      if (n < 0) throw new Rejection('NEGATIVE', new Set([n]));
    },
  },
});

type Old = { total: number };
const createV2 = (upgrade = (old: Old) => ({ sums: { total: old.total } })) =>
  defineMachine({
    name: 'shop',
    version: 2,
    initial: () => ({ sums: { total: 0 } }),
    upgrade,
    commands: {
      buy: (state, n: number, { version }) =>
        ((version < 2 ? (state as unknown as Old) : state.sums).total += n),
      link() {},
    },
  });

/** Stops a node when the test ends, before its directory is removed. */
async function started<Node extends { stop(): Promise<void> }>(
  t: ExecutionContext,
  starting: Promise<Node>,
) {
  const node = await starting;
  t.teardown(() => node.stop());
  return node;
}

test.serial('a command that a member lacks is rejected until every member has it', async (t) => {
  const { options, find } = await planCluster(t, 3);
  const extended = defineMachine({ ...v1, commands: { ...v1.commands, refund: () => 1 } });
  const start = (id: number) => started(t, replicate(extended, options(id)));
  const [first, , old] = await Promise.all([
    start(1),
    start(2),
    started(t, replicate(v1, options(3))),
  ]);
  await Promise.all([first.ready, old.ready]);
  await until(
    'the handshake',
    () => first.client.members(),
    ({ members }) => members.every((it) => it.machineVersion === 1),
  );
  await first.client.transfer(1, PATIENT);
  await t.throwsAsync(first.commands.refund(), {
    code: 'UNKNOWN_OP',
    message: /node 3 lacks the command refund/,
  });
  t.like(find('machine.commands'), { peer: 3, commands: ['refund'] });
  await old.stop();
  await t.throwsAsync(first.commands.refund(undefined, PATIENT), { code: 'UNKNOWN_OP' });
  await start(3);
  t.is(await until('the command', () => first.commands.refund(), Boolean), 1);
});

test.serial('an upgrade that throws is never enabled, so the old code can return', async (t) => {
  const { options, find } = await planCluster(t);
  let node = await started(t, replicate(v1, options()));
  await node.commands.buy(10, PATIENT);
  await node.stop();
  const broken = createV2((old) => {
    old.total = -1;
    throw new Error('a bug');
  });
  const http = `127.0.0.1:${await freePorts(1)}`;
  const next = await started(t, replicate(broken, { ...options(), http }));
  const { machine } = await until(
    'the trial',
    () => next.client.status(),
    (it) => !!it.machine?.upgradeError,
  );
  t.like(machine, { version: 2, enabled: 1 });
  t.regex(`${machine?.upgradeError} ${find('upgrade.failed')?.['reason']}`, /a bug .*a bug/);
  const publicStatus = await (await fetch(`http://${http}/status`)).text();
  t.regex(publicStatus, /upgradeError/);
  t.notRegex(publicStatus, /a bug/, 'the exception may quote data');
  t.is(await next.commands.buy(1, PATIENT), 11);
  await next.stop();
  node = await started(t, replicate(v1, options()));
  t.is(await node.commands.buy(1, PATIENT), 12);
});

test.serial(
  'during an upgrade, views see the new shape, and status names who holds it back',
  async (t) => {
    const { options, members } = await planCluster(t, 2);
    const [first, old] = await Promise.all([
      started(t, replicate(v1, options(1))),
      started(t, replicate(v1, options(2))),
    ]);
    await first.commands.buy(10, PATIENT);
    await first.stop();
    const node = await started(t, replicate(createV2(), options(1)));
    const totals: number[] = [];
    node.select(({ sums }) => sums.total).subscribe((total) => totals.push(total));
    // A new subscription would emit at once, and could be ahead of this one.
    const untilTotal = (total: number) => eventually(() => totals.includes(total));
    await untilTotal(10);
    await old.commands.buy(1, PATIENT);
    await untilTotal(11);
    for (const { client } of [node, old]) {
      const { machine } = await until(
        'versions',
        () => client.status(),
        // The leader samples the health of the restarted node a few times per second.
        (it) => !!it.machine?.heldBackBy.length && it.health?.problems.length === 0,
      );
      t.like(machine, { enabled: 1, heldBackBy: [2] });
    }
    const endpoints = [`tcp://127.0.0.1:${Number(members[1]?.split(':')[1]) + 1}`];
    t.regex(
      await formatMemberTable(node.client, { endpoints, connection: {} }),
      /MACHINE.*\n1 .* 2 +tcp.*\n2 .* 1 +tcp.*\n.*held back by node 2$/,
    );
    await old.stop();
    await started(t, replicate(createV2(), options(2)));
    await until(
      'the upgrade',
      () => node.client.status(),
      (it) => it.machine?.enabled === 2,
    );
    await node.commands.buy(1, PATIENT);
    await untilTotal(12);
    t.deepEqual(totals, [10, 11, 12]);
  },
);

test.serial('an upgrade that reads the clock is never enabled on several nodes', async (t) => {
  const { options, find } = await planCluster(t, 2);
  const olds = await Promise.all([1, 2].map((id) => started(t, replicate(v1, options(id)))));
  await Promise.all(olds.map(({ ready }) => ready));
  await olds[0]?.commands.buy(10, PATIENT);
  const upgrade = ({ total }: Old) => ({ total, extra: Date.now() });
  const nodes = [];
  for (const old of olds) {
    await old.stop();
    nodes.push(
      await started(t, replicate(defineMachine({ ...v1, version: 2, upgrade }), options(old.id))),
    );
    await nodes.at(-1)?.ready;
  }
  await eventually(() => find('upgrade.failed') !== undefined);
  t.regex(`${find('upgrade.failed')?.['reason']}`, /different results for the same state/);
  t.is((await nodes[0]?.client.status())?.machine?.enabled, 1);
});

test.serial('a member that joins after a snapshot needs no code of earlier versions', async (t) => {
  const { common, members } = await planCluster(t, 2);
  const alone = { ...common, id: 1, members: { 1: members[1] ?? '' }, autoJoin: true };
  const old = await started(t, replicate(v1, alone));
  await old.commands.buy(10, PATIENT);
  await old.stop();
  const buy = (state: Old, n: number) => (state.total += 2 * n);
  const v2 = defineMachine({ ...v1, version: 2, commands: { ...v1.commands, buy } });
  const first = await started(t, replicate(v2, alone));
  await eventually(async () => (await first.client.status()).machine?.enabled === 2);
  await first.commands.buy(1, PATIENT);
  await first.client.snapshot(PATIENT);
  const joinAndRead = async () => {
    const added = await started(
      t,
      replicate(v2, { ...alone, data: temporaryDirectory(t), id: 2, members }),
    );
    await added.ready;
    const total = await firstValueFrom(added.select((state) => state.total));
    await added.leave();
    return total;
  };
  t.is(await joinAndRead(), 12);
  // After a restart, the files of the log still begin with the first entry.
  await first.stop();
  await (await started(t, replicate(v2, alone))).ready;
  t.is(await joinAndRead(), 12);
});

test.serial('an exception in copy fails the snapshot, and not the node', async (t) => {
  const { http: _, ...address } = await freeNodeAddress(1);
  const config = createConfig({ data: temporaryDirectory(t), nodes: [address] });
  let isLocked = true;
  const node = await started(
    t,
    runNode(config, 1, SILENT, async (...args) => {
      const machine = await openBlobMachine(...args);
      const { copy } = machine;
      machine.copy = async (write) =>
        isLocked || !copy ? Promise.reject(new Error('locked')) : copy(write);
      return machine;
    }),
  );
  const client = connect({ endpoints: [address.client], ...PATIENT });
  t.teardown(() => client.close());
  await client.request('add', {});
  await t.throwsAsync(client.snapshot(), {
    code: 'FAILED',
    message: /copy\(\) .* threw: .*locked/,
  });
  isLocked = false;
  t.true((await client.snapshot()).index > 0);
  await node.stop();
});

test.serial('an upgrade can remove a value that prevents a copy of the state', async (t) => {
  const { options } = await planCluster(t);
  const old = await started(t, replicate(v1, options()));
  await old.commands.link('http://localhost/', PATIENT);
  await old.stop();
  const upgrade = (state: Old) => ({ total: state.total + 1, extra: null });
  const node = await started(
    t,
    replicate(defineMachine({ ...v1, version: 2, upgrade }), options()),
  );
  t.is(await firstValueFrom(node.select(({ total }) => total)), 1);
  await node.client.snapshot(PATIENT);
});

test.serial('a node is not ready, and shows no state, without a majority', async (t) => {
  const node = await replicate(v1, (await planCluster(t, 2)).options());
  const view = firstValueFrom(
    node.select(({ total }) => total),
    { defaultValue: 'nothing' },
  );
  await node.stop();
  await t.throwsAsync(node.ready, { code: 'CLOSED' });
  t.is(await view, 'nothing');
});

test.serial('errors name their cause, and queries see the time pass', async (t) => {
  const { options } = await planCluster(t);
  const create = (initial: () => object) => replicate({ ...v1, initial } as never, options());
  await t.throwsAsync(
    create(() => 0 as never),
    { message: /initial returned 0, but commands/ },
  );
  await t.throwsAsync(
    create(() => Buffer.alloc(2 << 20)),
    { message: /must fit in one log entry/ },
  );
  const node = await started(t, replicate(v1, options()));
  await node.ready;
  t.like(await t.throwsAsync(node.commands.buy(-1), { instanceOf: Rejection }), {
    code: 'NEGATIVE',
    details: new Set([-1]),
  });
  await node.commands.link('http://localhost/', PATIENT);
  await t.throwsAsync(node.client.snapshot(PATIENT), {
    code: 'FAILED',
    message: /state.extra is an instance of URL/,
  });
  await node.commands.link(null, PATIENT);
  await node.client.snapshot(PATIENT);
  const { now, version } = await node.queries.time(undefined, PATIENT);
  t.is(version, 1);
  await until(
    'a later time',
    () => node.queries.time(),
    (later) => later.now > now,
    900,
  );
});

test.serial('startNode gives keys and locks, and a node that has left stays out', async (t) => {
  const { options, common, members } = await planCluster(t);
  const first = await started(t, startNode(options()));
  const joining = { ...common, id: 2, listen: await freeAddress(), join: [String(members[1])] };
  const misnamed = startNode({ ...joining, settings: { cluster: 'other' } });
  await t.throwsAsync(misnamed, { message: /^cannot join: .* change the "cluster" setting/ });
  await first.client.put('a', 1, PATIENT);
  const second = await started(t, startNode({ ...joining, settings: { runtime: 'threaded' } }));
  await second.ready;
  t.like(await second.client.get('a', { read: 'stale' }), { value: 1 });
  await (await second.client.lock('job')).release();
  await second.leave();
  await t.throwsAsync(startNode(joining), { code: 'REMOVED' });
  t.is((await first.client.members(PATIENT)).members.length, 1);
});

testOnLinux('restarts in one process leak neither descriptors nor threads', async (t) => {
  const { options } = await planCluster(t);
  const restart = async (times: number) => {
    for (let i = 0; i < times; i += 1) {
      const node = await replicate(v1, options());
      await node.commands.buy(1, PATIENT);
      await node.stop();
    }
    return readdirSync('/proc/self/fd').length + readdirSync('/proc/self/task').length;
  };
  const before = await restart(2);
  t.true((await restart(10)) - before < 10);
});

test.serial(
  'a custom write named get is sent once, and a state ahead of the log is refused',
  async (t) => {
    const [host, port] = (await freeAddress()).split(':');
    const [peer, endpoint = '', events] = [0, 1, 2].map((i) => `tcp://${host}:${Number(port) + i}`);
    const { data } = (await planCluster(t)).common;
    const config = createConfig({ data, nodes: [{ id: 1, peer, client: endpoint, events }] });
    let runs = 0;
    const open = (applied: number) => async () => ({
      applied,
      rev: 0,
      route: (op: string) => (op === 'get' ? ('write' as const) : null),
      check: () => null,
      read: () => ({ ok: true as const }),
      close: async () => {},
      apply(entries: readonly { index: number; kind: string }[]) {
        return entries.map(({ index, kind }) => {
          this.applied = index;
          if (kind === 'command') runs += 1;
          const reply = {
            ok: false,
            code: 'LEADERSHIP_LOST',
            outcome: 'unknown',
            message: 'lost',
          } as const;
          return { index, reply: kind === 'command' ? reply : null, changes: [] };
        });
      },
    });
    await t.throwsAsync(runNode(config, 1, SILENT, open(20)), {
      message: /applied entry 20, but the log ends at entry 0/,
    });
    await started(t, runNode(config, 1, SILENT, open(0)));
    await using client = connect({ endpoints: [endpoint], ...PATIENT });
    t.like(await t.throwsAsync(client.request('get')), {
      code: 'LEADERSHIP_LOST',
      outcome: 'unknown',
    });
    t.is(runs, 1);
  },
);
