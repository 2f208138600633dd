import test from 'ava';
import {
  findOperation,
  OPERATIONS,
  ROLES,
  type Role,
} from '../../../lib/protocol/client/operations.ts';
import { encodeForward } from '../../../lib/protocol/peer/envelope.ts';
import { Rights } from '../../../lib/server/requests/validate.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import type { Principal } from '../../../lib/transport/authenticator.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { ALICE, get, identityOf, nodeWorld, put } from '../streams/node-fixture.ts';

/** What each role may do besides what the one before it may. */
const MAY: Readonly<Record<Role, readonly string[]>> = {
  read: ['get', 'range', 'changes', 'status', 'members', 'digest', 'page'],
  write: [
    ...['put', 'delete', 'cas', 'txn', 'lease.grant', 'lease.keep', 'lease.revoke'],
    ...['session.open', 'session.keep', 'session.close'],
  ],
  admin: [
    ...['member.add', 'member.promote', 'member.demote', 'member.remove', 'member.update'],
    ...['member.change', 'transfer', 'snapshot'],
  ],
};

/** A machine like the database, with two operations of its own, one of them called as a read of ours. */
const machine = {
  route: (op: string) => {
    if (op === 'count' || op === 'members') return 'write' as const;
    const kind = findOperation(op)?.kind;
    return kind === 'read' || kind === 'write' ? kind : null;
  },
};

const rights = (counts = new AuthMetrics()): Rights =>
  new Rights({
    machine: machine as never,
    logger: SILENT,
    clock: { now: () => 0 } as never,
    accessCounts: counts,
  });

test('each role may do what it may, and nothing more', (t) => {
  const desk = rights();
  const own = { ...machine, route: () => null };
  const ours = new Rights({
    machine: own as never,
    logger: SILENT,
    clock: { now: () => 0 } as never,
  });
  const all = ROLES.flatMap((role) => MAY[role]);
  for (const [rank, role] of ROLES.entries()) {
    const allowed = new Set(ROLES.slice(0, rank + 1).flatMap((one) => MAY[one]));
    for (const op of all) {
      const refusal = ours.objection({ name: 'alice', role }, op);
      t.is(refusal === null, allowed.has(op), `${role} ${op}`);
      if (refusal) t.like(refusal, { code: 'UNAUTHORIZED', outcome: 'rejected' });
    }
    t.is(desk.objection({ name: 'alice', role }, 'count') === null, role !== 'read', 'of a user');
    t.is(desk.objection({ name: 'alice', role }, 'members') === null, role !== 'read', 'namesake');
    t.is(desk.objection({ name: 'alice', role }, 'unknown'), null, 'refused as what it is');
  }
});

test('whose key is gone, and who has no name, may nothing at all', (t) => {
  const counts = new AuthMetrics();
  const desk = rights(counts);
  for (const op of [...Object.keys(OPERATIONS), 'unknown']) {
    for (const name of ['alice', null]) {
      t.is(desk.objection({ name, role: null }, op)?.code, 'UNAUTHORIZED', op);
    }
  }
  const denied = new Map(
    counts.metrics.raftmq_requests_denied_total.map(([{ role }, times]) => [role, times]),
  );
  t.is(denied.get('none'), 2 * (Object.keys(OPERATIONS).length + 1));
});

for (const isThreaded of [false, true]) {
  const threads = isThreaded ? 'two threads' : 'one thread';
  test(`${threads}: what a key does not allow has no effect; what another node passes on was looked at there`, async (t) => {
    const { ask, lead, hear, peers, quiet, running } = nodeWorld({ isThreaded });
    await quiet();
    await lead();
    const as = (principal: Principal) => ({ ...ALICE, principal });
    const denied = await ask(as({ name: 'bob', role: 'read' }), put(1));
    const message = 'put needs the role write, and bob has read';
    t.like(denied[0] as object, { id: 1, code: 'UNAUTHORIZED', message });
    t.like((await ask(as({ name: 'alice', role: 'write' }), put(2)))[0] as object, { rev: 1 });
    t.like((await ask(ALICE, put(3)))[0] as object, { rev: 2 });
    for (const frames of encodeForward([{ internalId: 7, frame: put(4) }], 1, identityOf(3))) {
      await hear(frames);
    }
    t.is(peers.told(3, 'Answer').length, 1);
    t.like((await ask(as({ name: 'bob', role: 'read' }), get(5)))[0] as object, { value: 4 });
    running.stop();
  });
}
