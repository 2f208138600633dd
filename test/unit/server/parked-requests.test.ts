import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import type { Proposal } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { ShutdownSignal } from '../../../lib/server/common/shutdown-signal.ts';
import { RequestHandler } from '../../../lib/server/service/request-handler.ts';
import type { ClientRoute } from '../../../lib/transport/network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  grantLease,
  put,
  type TestRequest,
} from '../kv/state-machine-fixture.ts';
import { ALICE, BOB, identityOf } from '../streams/node-fixture.ts';

const WAIT_MS = 5000;
/** The ID of the waiting request. The replies to other requests are ignored. */
const WAITER = 7;

type Node = ReturnType<typeof createLeader>;

type Kind = {
  /** Returns a request that has to wait, and the write that it waits for. */
  readonly prepare: (machine: Node['machine']) => { wait: TestRequest; event: TestRequest };
  readonly afterEvent: object;
  readonly afterTimeout: object;
  readonly afterDisconnect: object;
};

const rejected = (code: string) => ({ ok: false, code, outcome: 'rejected' });

const KINDS: Readonly<Record<string, Kind>> = {
  'a take': {
    prepare: (machine) => ({
      wait: { op: 'queue.take', queue: 'q', lease: grantLease(machine, 60_000) },
      event: { op: 'queue.publish', queue: 'q', values: ['job'] },
    }),
    afterEvent: { ok: true, jobs: [{ id: 1 }] },
    afterTimeout: { ok: true, claim: null },
    afterDisconnect: rejected('SHUTTING_DOWN'),
  },
  'a lock wait': {
    prepare: (machine) => {
      apply(machine, put('lock/a', 1), put('lock/b', 1));
      return {
        wait: { op: 'lock.wait', prefix: 'lock/', key: 'lock/b', rev: machine.rev, read: 'stale' },
        event: { op: 'delete', key: 'lock/a' },
      };
    },
    afterEvent: { ok: true, held: true },
    afterTimeout: { ok: true, held: false, ahead: 'lock/a' },
    afterDisconnect: { ok: true, held: false },
  },
  'a result wait': {
    prepare: (machine) => {
      const [, , taken] = apply(
        machine,
        { op: 'queue.configure', queue: 'q', keepCompleted: {} },
        { op: 'queue.publish', queue: 'q', values: ['job'] },
        { op: 'queue.take', queue: 'q', lease: grantLease(machine, 60_000) },
      ) as readonly { claim: number }[];
      return {
        wait: { op: 'queue.result', queue: 'q', job: 1, read: 'stale' },
        event: { op: 'queue.ack', queue: 'q', claim: taken?.claim, ids: [1] },
      };
    },
    afterEvent: { ok: true, completed: true },
    afterTimeout: { ok: true, completed: false },
    afterDisconnect: { ok: true, completed: false },
  },
};

type Ending = {
  readonly cause: (node: Node, event: TestRequest) => void;
  readonly reply: (kind: Kind) => object;
  /** Whether the node also gives that reply to the next request that would wait. */
  readonly isLasting?: boolean;
};

const ENDINGS: Readonly<Record<string, Ending>> = {
  'its event is applied': {
    cause: (node, event) => node.send(BOB, 1, event),
    reply: (kind) => kind.afterEvent,
  },
  'its time has passed': {
    cause: (node) => node.clock.advance(1),
    reply: (kind) => kind.afterTimeout,
  },
  'its connection closes': {
    cause: (node) => node.disconnect(ALICE),
    reply: (kind) => kind.afterDisconnect,
  },
  'the node loses its leader': {
    cause: (node) => node.loseLeader(),
    reply: () => rejected('NO_LEADER'),
    isLasting: true,
  },
  'a snapshot is installed': {
    cause: (node) => node.startInstall(),
    reply: () => rejected('NOT_READY'),
  },
  'the node shuts down': {
    cause: (node) => node.handler.close(),
    reply: () => rejected('SHUTTING_DOWN'),
    isLasting: true,
  },
};

for (const [kindName, kind] of Object.entries(KINDS)) {
  for (const [endingName, { cause, reply, isLasting }] of Object.entries(ENDINGS)) {
    test(`${kindName} gets one reply when ${endingName}`, (t) => {
      const { node, park, event } = createWaiter(kind);
      park();
      node.clock.advance(WAIT_MS - 1);
      node.disconnect(BOB);
      t.deepEqual(node.takeReplies(), []);
      t.true(node.handler.hasWaitingRequests);
      t.true(node.handler.isIdle, 'a parked request is not pending');

      cause(node, event);
      const replies = node.takeReplies();
      t.is(replies.length, 1);
      t.like(replies[0], reply(kind));
      t.false(node.handler.hasWaitingRequests);
      const firedCount = node.clock.firedCount();
      node.clock.advance(WAIT_MS);
      t.is(node.clock.firedCount(), firedCount, 'no timer is left');
      t.deepEqual(node.takeReplies(), []);
      if (!isLasting) return;
      park();
      t.like(node.takeReplies()[0], reply(kind));
    });
  }

  test(`${kindName} gets no reply and leaves no timer when the node fails`, (t) => {
    const { node, park } = createWaiter(kind);
    park();
    node.handler.stop();
    node.clock.advance(WAIT_MS);
    t.deepEqual([node.takeReplies(), node.clock.firedCount()], [[], 0]);
  });

  test(`${kindName} is rejected at the byte limit, until another one has ended`, (t) => {
    const { node, park } = createWaiter(kind, 1);
    park();
    park();
    t.like(node.takeReplies(), [rejected('BUSY')]);
    node.clock.advance(WAIT_MS);
    t.like(node.takeReplies(), [kind.afterTimeout]);
    park();
    t.deepEqual(node.takeReplies(), []);
  });
}

function createWaiter(kind: Kind, pendingBytes = 1 << 20) {
  const node = createLeader(pendingBytes);
  const { wait, event } = kind.prepare(node.machine);
  return { node, event, park: () => node.send(ALICE, WAITER, { ...wait, wait: WAIT_MS }) };
}

/** Returns the request handler of a leader. The test plays the Raft core, and commits every proposal. */
function createLeader(pendingBytes: number) {
  const [clock, network] = [manualClock(), new FakeNetwork()];
  const machine = enableVersion(createMemoryStateMachine(), NEWEST_VERSION);
  const proposals: Proposal[] = [];
  const handler = new RequestHandler(
    {
      clock,
      network,
      stateMachine: machine,
      log: { read: async () => [] },
      logger: SILENT,
      identity: identityOf(1),
      limits: { valueBytes: 1 << 20, recordBytes: 2 << 20, pendingRequests: 100, pendingBytes },
      version: '1.2.3',
      firstInternalId: 1,
      startedAt: 0,
      shutdown: new ShutdownSignal(),
    },
    {
      submit: (input) => {
        if (input.kind === 'Proposed') proposals.push(...input.proposals);
        if (input.kind === 'ExpiryDue')
          machine.apply([makeEntry(machine.applied + 1, 1, 'clock', encodeClock(0, 1))]);
      },
      publish: () => {},
      fail: (reason) => {
        throw reason;
      },
      snapshotter: null,
      connectedPeers: new Set(),
      clocks: { findOffsets: () => ({ earliest: 1, latest: 1 }), readWallClock: () => 1 },
    },
  );
  const configuration = { ...votersOnly([1]), version: NEWEST_VERSION };
  const configurations = [{ index: 0, configuration }];
  const idle = idleOutput({ role: 'leader', leader: 1, term: 1, configuration, configurations });
  const output = (changes: Partial<Output>): void => handler.onOutput({ ...idle, ...changes });
  output({});
  const commit = (): void => {
    for (let proposal = proposals.shift(); proposal; proposal = proposals.shift()) {
      const { requestId, payload } = proposal as Proposal & { readonly payload: Uint8Array };
      const first = machine.applied + 1;
      output({ accepted: [{ requestIds: [requestId], first, term: 1 }] });
      handler.onApplied(machine.apply([makeEntry(first, 1, 'command', payload)]));
    }
  };
  return {
    handler,
    clock,
    machine,
    send(client: ClientRoute, id: number, { op, ...args }: TestRequest): void {
      handler.onClientMessages([{ client, frames: [encodeRequest(id, op, args)] }]);
      commit();
    },
    disconnect: (client: ClientRoute) =>
      handler.onClientMessages([{ client, frames: [Buffer.alloc(0)] }]),
    loseLeader: () => output({ status: { ...idle.status, role: 'follower', leader: null } }),
    startInstall: () =>
      output({ applyBatch: { install: { index: 100 } as Snapshot, upTo: 100, entries: [] } }),
    takeReplies(): readonly unknown[] {
      clock.runDeferred();
      handler.flush();
      return (network.takeReplies() as { id: unknown }[]).filter(({ id }) => id === WAITER);
    },
  };
}
