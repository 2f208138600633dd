import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { type DatabaseOptions, openDatabase } from '../../../lib/kv/open.ts';
import { decodePeerMessage, type PeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { PeerTable } from '../../../lib/server/peers/peer-table.ts';
import { type SpaceContext, SpaceManager } from '../../../lib/server/space/manager.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import type { LinkEvent } from '../../../lib/transport/network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  apply,
  enableVersion,
  enableVersion4,
  LIMITS,
  openSession,
  request,
  type TestRequest,
} from '../kv/state-machine-fixture.ts';

const MIB = 1 << 20;
const GIB = 1024 * MIB;
const HISTORY = { revs: 100_000, bytes: 256 * MIB };
const EMPTY_DISK = {
  isExhausted: false,
  log: 0,
  oldLog: 0,
  database: 0,
  snapshots: 0,
  newestSnapshot: 0,
};

const put = (key: string, bytes = 1): TestRequest => ({ op: 'put', key, value: 'x'.repeat(bytes) });
const remove = (key: string): TestRequest => ({ op: 'delete', key });
const txn = (steps: TestRequest[], otherwise: TestRequest[] = []): TestRequest => {
  // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
  return { op: 'txn', then: steps, else: otherwise };
};

async function open(t: ExecutionContext, options: Partial<DatabaseOptions> = {}) {
  const directory = options.directory ?? temporaryDirectory(t);
  const defaults = { lastLogIndex: 1e9, limits: LIMITS, countsStoredBytes: true };
  const { machine } = await openDatabase({ ...defaults, ...options, directory });
  t.teardown(() => machine.close());
  return {
    machine,
    directory,
    storage: machine.managedStorage as NonNullable<typeof machine.managedStorage>,
  };
}

/** The space manager of a node on a fake disk. Node 1 leads, and node 9 is a learner. */
class Node {
  readonly disk: typeof EMPTY_DISK & { free: number; size: number };
  readonly clock = manualClock();
  readonly gauges = new SpaceGauges();
  readonly manager: SpaceManager;
  readonly submitted: Input[] = [];
  readonly logged: string[] = [];
  readonly #peers: PeerTable;
  readonly #voters: readonly number[];
  readonly #machine: StateMachine;
  readonly #proposed: TestRequest[] = [];
  #lastId = 0;

  constructor(
    machine: StateMachine,
    { id = 1, quotaBytes = 0, leader = null as Node | null, size = GIB, voters = [1, 2] } = {},
  ) {
    this.disk = { ...EMPTY_DISK, free: size - 124 * MIB, size };
    const identity = { cluster: 'test', node: id, incarnation: 1 };
    const toPeer = (node: number, frames: readonly Uint8Array[]): boolean => {
      const message = decodePeerMessage(frames, { ...identity, node }, { recordBytes: MIB });
      if (node === 1) leader?.receive(message as PeerMessage);
      return true;
    };
    const { gauges, clock } = this;
    const log = (event: string): void => void this.logged.push(event);
    this.#machine = machine;
    this.#voters = voters;
    this.#peers = new PeerTable({ clock, identity, network: { toPeer } });
    this.manager = new SpaceManager(
      {
        clock,
        identity,
        logger: { ...SILENT, warn: log, error: log },
        limits: { valueBytes: MIB } as SpaceContext['limits'],
        stateMachine: machine,
        space: { gauges, quotaBytes, volumeId: `disk ${id}`, measure: () => this.disk },
        snapshotter: null,
        submit: (input) => this.submitted.push(input),
        onError: (reason) => {
          throw reason;
        },
      },
      this.#peers,
    );
    for (const peer of [...voters, 9]) if (peer !== id) this.onLink({ peer, up: true });
    this.#output([]);
    this.manager.check();
  }

  onLink(link: LinkEvent): void {
    this.#peers.onLink(link);
    this.manager.onLinkChange();
  }

  receive(message: PeerMessage): void {
    const report = this.#peers.receive(message);
    if (report) this.manager.onReport(report);
  }

  #output(requestIds: number[]): void {
    const last = this.#machine.applied + this.#proposed.length;
    const members = [...this.#voters, 9].map((id) => ({ id }));
    const configuration = {
      ...votersOnly(this.#voters),
      learners: [9],
      members,
      version: NEWEST_VERSION,
    };
    const committed = { commit: 0, configurations: [{ index: 0, configuration }] };
    const status = {
      leader: 1,
      term: 1,
      last,
      configuration,
      ...committed,
    } as unknown as RaftStatus;
    this.#peers.onStatus(status);
    this.manager.onStatusChange({ previous: null, status });
    this.manager.guard.onDecided(requestIds, last);
  }

  /** Appends a write to the log if it is admitted. Returns `ok` or the error code. */
  offer(write: TestRequest): string {
    const error = this.manager.guard.admit(request(write));
    if (error) return error.code;
    this.#proposed.push(write);
    this.manager.guard.onProposed(++this.#lastId);
    this.#output([this.#lastId]);
    return 'ok';
  }

  /** Repeats a write while it gets `BUSY`, as a client does, and applies it. */
  async offerUntilFinal(write: TestRequest): Promise<string> {
    for (let attempt = 0; attempt < 1000; attempt += 1) {
      this.clock.runDeferred();
      const result = this.offer(write);
      this.applyAll();
      if (result !== 'BUSY') return result;
      await setImmediate();
    }
    return 'BUSY';
  }

  applyAll(): void {
    apply(this.#machine, ...this.#proposed.splice(0));
    this.manager.check();
  }

  /** Changes the free space, and waits until the node has acted on it. */
  setFree(bytes: number): void {
    this.disk.free = bytes;
    this.clock.advance(1000);
    this.clock.advance(2000);
  }
}

test('a full disk rejects growing writes only, until there is space again', async (t) => {
  const node = new Node(enableVersion4((await open(t)).machine));
  node.setFree(MIB);
  const growing: TestRequest[] = [
    put('a'),
    { op: 'cas', key: 'a', expect: { absent: true }, value: 1 },
    { op: 'increment', key: 'a' },
    { op: 'lease.grant', ttl: 1000 },
    txn([remove('a')], [put('b')]),
  ];
  const others: TestRequest[] = [
    remove('a'),
    { op: 'delete.range', prefix: 'a' },
    txn([remove('a'), { op: 'get', key: 'b' }], [{ op: 'delete.range', prefix: 'a' }]),
    { op: 'lease.keep', lease: 1 },
    { op: 'lease.revoke', lease: 1 },
    { op: 'session.open' },
  ];
  for (const write of growing) t.is(node.offer(write), 'NO_SPACE', write.op);
  for (const write of others) t.is(node.offer(write), 'ok', write.op);
  t.like(node.gauges.status, { limit: 'disk', node: 1 });
  node.setFree(20 * MIB);
  t.is(node.offer(put('a')), 'ok');
});

test('writes between two measurements get BUSY before they can fill the disk', async (t) => {
  const node = new Node((await open(t)).machine);
  node.setFree(26 * MIB);
  const results = Array.from({ length: 5 }, (_, i) => node.offer(put(`${i}`, 900_000)));
  t.deepEqual(results, ['ok', 'ok', 'ok', 'BUSY', 'BUSY']);
  node.applyAll();
  t.is(node.offer(put('more')), 'ok');
});

test('the report of a full follower does not outlive its process', async (t) => {
  const { machine } = await open(t);
  const leader = new Node(machine);
  new Node(machine, { id: 2, leader }).setFree(MIB);
  t.is(leader.offer(put('a')), 'NO_SPACE');
  for (const up of [false, true]) leader.onLink({ peer: 2, up });
  t.is(leader.offer(put('a')), 'ok');
});

test('the leader names the cause for which a follower cannot write, while it holds', async (t) => {
  const { machine } = await open(t);
  const leader = new Node(machine);
  const follower = new Node(machine, { id: 2, leader });
  const [during, after] = (['quota', null] as const).map((segment) => {
    follower.gauges.log.set({ segment });
    follower.setFree(0);
    return JSON.stringify(leader.manager.guard.admit(request(put('a'))));
  });
  t.regex(`${during}`, /node 2 cannot write: .*EDQUOT/);
  t.regex(`${after}`, /the disk of node 2 has 0 /);
});

test('writes are accepted while a quorum of the running voters has room', async (t) => {
  const { machine } = await open(t);
  const voters = [1, 2, 3];
  const leader = new Node(machine, { voters });
  const fill = (id: number): void => new Node(machine, { id, leader, voters }).setFree(MIB);
  fill(9);
  t.true(leader.manager.isFullLearner(9));
  fill(2);
  t.is(leader.offer(put('a')), 'ok');
  leader.onLink({ peer: 3, up: false });
  t.deepEqual([leader.offer(put('a')), leader.offer(remove('a'))], ['NO_SPACE', 'ok']);
  leader.onLink({ peer: 3, up: true });
  t.is(leader.offer(put('a')), 'ok');
  fill(3);
  t.is(leader.offer(put('a')), 'NO_SPACE');
  t.deepEqual(leader.submitted, []);
});

test('a full leader transfers leadership only if a quorum has room', async (t) => {
  const { machine } = await open(t);
  for (const [voters, full, targets] of [
    [[1, 2, 3], [], [null]],
    [[1, 2, 3, 4, 5], [2], [3]],
    [[1, 2, 3], [2], []],
    [[1, 2], [], []],
  ] as const) {
    const leader = new Node(machine, { voters: [...voters] });
    for (const id of full) new Node(machine, { id, leader }).setFree(MIB);
    leader.setFree(MIB);
    const transfers = targets.map((to) => ({ kind: 'TransferRequested', requestId: 0, to }));
    t.deepEqual(leader.submitted, transfers);
    t.is(leader.offer(put('a')), targets.length > 0 ? 'BUSY' : 'NO_SPACE');
    t.is(leader.offer(remove('a')), 'ok');
  }
});

test('overwritten values and the history do not count as data', async (t) => {
  const { machine, storage } = await open(t, { limits: { ...LIMITS, history: HISTORY } });
  const node = new Node(machine);
  for (let i = 0; i < 200; i += 1) apply(machine, put(`${i % 50}`, 2100), put('large', 33_000));
  await storage.flush();
  node.applyAll();
  const { data = 0 } = node.gauges.status;
  t.true(data > 50 * 2100 + 33_000 && data < 300_000, `${data} bytes`);
});

test('publishes end first, then writes that add data, until a delete makes room', async (t) => {
  const node = new Node(enableVersion((await open(t)).machine, NEWEST_VERSION));
  node.setFree(24 * MIB);
  const publish = { op: 'queue.publish', queue: 'q', values: ['x'.repeat(50_000)] };
  const shares = [];
  for (const write of [() => publish, (i: number) => put(`key ${i}`, 50_000)]) {
    for (let i = 0; (await node.offerUntilFinal(write(i))) === 'ok'; i += 1);
    const { data = 0, dataLimit = 0, limit } = node.gauges.status;
    shares.push([Math.round((10 * data) / dataLimit), limit]);
  }
  t.deepEqual(shares, [
    [9, 'disk'],
    [10, 'disk'],
  ]);
  t.deepEqual(node.logged, ['space.low', 'space.full']);
  t.is(await node.offerUntilFinal(put('key 0', 50_000)), 'ok');
  t.is(await node.offerUntilFinal(put('key 0', 60_000)), 'NO_SPACE');
  t.is(node.offer({ op: 'delete.range', prefix: 'key ' }), 'ok');
  node.applyAll();
  t.is(node.offer(put('new')), 'BUSY', 'the deletes are not flushed yet');
  t.is(await node.offerUntilFinal(put('new')), 'ok');
});

test('unflushed jobs cannot take the tenth that is left for workers', async (t) => {
  const node = new Node(enableVersion((await open(t)).machine, NEWEST_VERSION));
  node.setFree(14 * MIB);
  // Each of these takes a page of twice its size.
  const publish = { op: 'queue.publish', queue: 'q', values: ['x'.repeat(2100)] };
  while ((await node.offerUntilFinal(publish)) === 'ok');
  const { data = 0, dataLimit = 0 } = node.gauges.status;
  t.true(data > 0.85 * dataLimit && data < 0.96 * dataLimit, `${data} of ${dataLimit} bytes`);
});

test('a file that is being removed does not reduce the shares', async (t) => {
  const node = new Node((await open(t)).machine);
  const { dataLimit } = node.gauges.status;
  const { free } = node.disk;
  for (let i = 0; i < 10; i += 1) {
    // The file takes nearly all the space. It leaves the directory before its blocks are free.
    Object.assign(node.disk, { snapshots: free - MIB, free: MIB });
    node.manager.check();
    Object.assign(node.disk, { snapshots: 0, free: i % 2 === 0 ? MIB : free });
    node.clock.advance(400);
    node.manager.check();
    t.like(node.gauges.status, { dataLimit, limit: null });
  }
  node.disk.free = 0;
  node.manager.check();
  t.is(node.offer(put('a')), 'NO_SPACE', 'a disk without any free space is full at once');
});

test('a full disk in a cluster of two blocks writes until its node has been silent', async (t) => {
  const { machine } = await open(t);
  const leader = new Node(machine);
  new Node(machine, { id: 2, leader }).setFree(MIB);
  t.is(leader.offer(put('a')), 'NO_SPACE');
  t.like(leader.gauges.status, { limit: 'disk', node: 2 });
  leader.clock.advance(6000);
  t.is(leader.offer(put('a')), 'ok');
});

test('a retry gets no NO_SPACE while its first attempt is in the log or applied', async (t) => {
  const { machine } = await open(t);
  const session = openSession(machine);
  const node = new Node(machine);
  const first = { ...put('a'), session, seq: 1 };
  t.is(node.offer(first), 'ok');
  node.setFree(MIB);
  t.is(node.offer(first), 'BUSY');
  node.applyAll();
  t.is(node.offer(first), 'ok');
  t.is(node.offer({ ...first, seq: 2 }), 'NO_SPACE');
});

test('a custom state machine keeps its small requests until the reserve is used up', (t) => {
  const node = new Node({ applied: 0 } as StateMachine);
  node.setFree(MIB);
  t.is(node.offer({ op: 'add', item: 'x'.repeat(2000) }), 'NO_SPACE');
  t.is(node.offer({ op: 'drop', item: 1 }), 'ok');
  node.disk.isExhausted = true;
  node.setFree(0);
  t.is(node.offer({ op: 'drop', item: 1 }), 'NO_SPACE');
});

test('a quota counts writes in progress, and allows overwrites that do not grow', async (t) => {
  const node = new Node((await open(t)).machine, { quotaBytes: 2500 });
  t.deepEqual(
    ['a', 'b', 'c'].map((key) => node.offer(put(key, 1000))),
    ['ok', 'ok', 'BUSY'],
  );
  node.applyAll();
  t.is(node.offer(put('c', 1000)), 'NO_SPACE');
  t.is(node.gauges.status.limit, 'quota', 'the status shows the limit before the next check');
  t.is(node.offer(txn([put('c', 300), put('d', 300)])), 'NO_SPACE');
  t.is(node.offer(put('a', 1000)), 'ok');
  node.applyAll();
  t.like(node.gauges.status, { limit: 'quota', stored: 2008, quota: 2500 });
  t.is(node.offer(txn([remove('a'), put('c', 1000)])), 'ok');
  t.is(node.offer(remove('b')), 'ok');
  node.applyAll();
  t.like(node.gauges.status, { limit: null, stored: 1004 });
  t.is(node.offer(put('d', 1000)), 'ok');
});

test('defragmenting shrinks the file and keeps the writes that arrive meanwhile', async (t) => {
  const { machine, storage, directory } = await open(t);
  const { machine: reference } = await open(t);
  const applyToBoth = (...writes: TestRequest[]) =>
    [machine, reference].map((m) => apply(m, ...writes));
  const keys = Array.from({ length: 200 }, (_, i) => `key ${i}`);
  for (let round = 0; round < 2; round += 1) {
    applyToBoth(...keys.map((key, i) => put(key, i % 2 ? 40_000 + round : 100)));
    await storage.flush();
    applyToBoth(...keys.slice(10).map(remove));
    storage.limitHistory(0);
    await storage.flush();
    let isDone = false;
    const defragmenting = storage.defragment().finally(() => (isDone = true));
    for (let i = 0; !isDone; i += 1) {
      if (i < 20) applyToBoth(put(`during ${i}`), put('key 0', i));
      await setImmediate();
    }
    t.true(await defragmenting);
    t.true(statSync(join(directory, 'data.mdb')).size < MIB);
    t.is(machine.digest(), reference.digest());
  }
  for (const name of ['data.mdb', 'data.mdb-lock']) {
    t.is(statSync(join(directory, name)).mode & 0o777, 0o600);
  }
  const { storedBytes } = storage;
  await machine.close();
  writeFileSync(join(directory, 'defrag.mdb'), 'left by a crash');
  const reopened = await open(t, { directory });
  t.deepEqual(
    [reopened.machine.digest(), reopened.storage.storedBytes],
    [reference.digest(), storedBytes],
  );
  t.deepEqual(readdirSync(directory).sort(), [
    'data.mdb',
    'data.mdb-lock',
    'shutdown-marker',
    'stamp.json',
  ]);
});

test('a busy node defragments a mostly free file only if that gains much of its disk', async (t) => {
  for (const [usedBytes, fileBytes, expected] of [
    [100 * MIB, 900 * MIB, 0],
    [2 * GIB, 3.5 * GIB, 0],
    [100 * MIB, 2 * GIB, 1],
  ] as const) {
    let defragmentations = 0;
    const usage = { usedBytes, fileBytes, journalBytes: 0, historyBytes: 0, unflushedBytes: 0 };
    const defragment = async (): Promise<boolean> => {
      defragmentations += 1;
      usage.fileBytes = usage.usedBytes;
      return true;
    };
    const storage = {
      get usage() {
        usage.usedBytes += 4096;
        return { ...usage };
      },
      defragment,
      limitHistory: () => {},
    };
    const machine = { applied: 0, managedStorage: storage };
    const node = new Node(machine as unknown as StateMachine, { size: 14 * GIB });
    for (let i = 0; i < 4; i += 1) {
      machine.applied += 10_000;
      node.setFree(14 * GIB);
      await setImmediate();
    }
    t.is(defragmentations, expected, `${usedBytes} of ${fileBytes} bytes in use`);
  }
});

test('installing a snapshot or closing interrupts a defragmentation', async (t) => {
  const { machine, storage, directory } = await open(t);
  apply(machine, put('a', 100_000));
  const chunks: Buffer[] = [];
  await machine.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
  const digest = machine.digest();
  apply(machine, put('b'));
  const first = storage.defragment();
  await machine.install(
    (async function* () {
      yield* chunks;
    })(),
  );
  t.deepEqual([await first, machine.digest(), storage.storedBytes], [false, digest, 100_006]);
  const second = storage.defragment();
  await machine.close();
  t.false(await second);
  t.false(readdirSync(directory).includes('defrag.mdb'));
});
