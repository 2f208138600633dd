import test from 'ava';
import {
  findOperation,
  OPERATIONS,
  ROLES,
  type Role,
} from '../../../lib/protocol/client/operations.ts';
import { encodeForward } from '../../../lib/protocol/peer/envelope.ts';
import { Authorizer } from '../../../lib/server/admission/validate.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import type { Principal } from '../../../lib/transport/authenticator.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { ALICE, createNodeFixture, get, identityOf, put } from '../streams/node-fixture.ts';

/** The operations that each role adds to those of the previous role. */
const ALLOWED: Readonly<Record<Role, readonly string[]>> = {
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

/** The built-in operations plus two custom writes, one of which reuses a built-in read's name. */
const stateMachine = {
  route: (op: string) => {
    if (op === 'count' || op === 'members') return 'write' as const;
    const kind = findOperation(op)?.kind;
    return kind === 'read' || kind === 'write' ? kind : null;
  },
};

const createAuthorizer = (counts = new AuthMetrics()): Authorizer =>
  new Authorizer({
    stateMachine: stateMachine as never,
    logger: SILENT,
    clock: { now: () => 0 } as never,
    accessMetrics: counts,
  });

test('each role is allowed exactly its own operations and those of lower roles', (t) => {
  const authorizer = createAuthorizer();
  const builtInStateMachine = { ...stateMachine, route: () => null };
  const builtInAuthorizer = new Authorizer({
    stateMachine: builtInStateMachine as never,
    logger: SILENT,
    clock: { now: () => 0 } as never,
  });
  const allOperations = ROLES.flatMap((role) => ALLOWED[role]);
  for (const [rank, role] of ROLES.entries()) {
    const allowed = new Set(ROLES.slice(0, rank + 1).flatMap((included) => ALLOWED[included]));
    for (const op of allOperations) {
      const error = builtInAuthorizer.check({ name: 'alice', role }, op);
      t.is(error === null, allowed.has(op), `${role} ${op}`);
      if (error) t.like(error, { code: 'UNAUTHORIZED', outcome: 'rejected' });
    }
    t.is(
      authorizer.check({ name: 'alice', role }, 'count') === null,
      role !== 'read',
      'a custom write',
    );
    t.is(
      authorizer.check({ name: 'alice', role }, 'members') === null,
      role !== 'read',
      'a custom write with the name of a built-in read',
    );
    t.is(
      authorizer.check({ name: 'alice', role }, 'unknown'),
      null,
      'an unknown operation is left to validation',
    );
  }
});

test('a client with a revoked key or without a name is denied every operation', (t) => {
  const counts = new AuthMetrics();
  const authorizer = createAuthorizer(counts);
  for (const op of [...Object.keys(OPERATIONS), 'unknown']) {
    for (const name of ['alice', null]) {
      t.is(authorizer.check({ name, role: null }, op)?.code, 'UNAUTHORIZED', op);
    }
  }
  const denied = new Map(
    counts.metrics.raftmq_requests_denied_total.map(([{ role }, count]) => [role, count]),
  );
  t.is(denied.get('none'), 2 * (Object.keys(OPERATIONS).length + 1));
});

for (const isThreaded of [false, true]) {
  const threads = isThreaded ? 'two threads' : 'one thread';
  test(`${threads}: a denied request has no effect, and forwarded requests are not checked again`, async (t) => {
    const { request, becomeLeader, receive, peers, settle, running } = createNodeFixture({
      isThreaded,
    });
    await settle();
    await becomeLeader();
    const clientOf = (principal: Principal) => ({ ...ALICE, principal });
    const denied = await request(clientOf({ name: 'bob', role: 'read' }), put(1));
    const message =
      'permission denied: put requires the write role, but client bob has the read role';
    t.like(denied[0] as object, { id: 1, code: 'UNAUTHORIZED', message });
    t.like((await request(clientOf({ name: 'alice', role: 'write' }), put(2)))[0] as object, {
      rev: 1,
    });
    t.like((await request(ALICE, put(3)))[0] as object, { rev: 2 });
    for (const frames of encodeForward([{ internalId: 7, frame: put(4) }], 1, identityOf(3))) {
      await receive(frames);
    }
    t.is(peers.drain(3, 'ForwardReply').length, 1);
    t.like((await request(clientOf({ name: 'bob', role: 'read' }), get(5)))[0] as object, {
      value: 4,
    });
    running.stop();
  });
}
