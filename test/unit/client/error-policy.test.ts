import test from 'ava';
import { clientErrorReply, RaftmqError } from '../../../lib/client/common/error.ts';
import {
  type ErrorPolicy,
  isFatal,
  isTransient,
  policyOf,
} from '../../../lib/client/common/error-policy.ts';
import { ERROR_CODES } from '../../../lib/protocol/client/request.ts';

const CLIENT_CODES = ['UNREACHABLE', 'CONNECTION_LOST', 'TOO_MANY_PENDING', 'CLOSED', 'ABORTED'];
const CODES = [...Object.keys(ERROR_CODES), ...CLIENT_CODES] as RaftmqError['code'][];
const UNAVAILABLE = 'NOT_LEADER NO_LEADER NOT_READY SHUTTING_DOWN OTHER_HISTORY';

/** The decisions of the released client, which applications rely on. */
const DECISIONS: [name: string, applies: (policy: ErrorPolicy) => unknown, codes: string][] = [
  ['resends', (it) => it.isResent, `${UNAVAILABLE} BUSY TRANSFERRING TIMEOUT LEADERSHIP_LOST`],
  ['avoids the node', (it) => it.avoidsNode, UNAVAILABLE],
  [
    'expects an election',
    (it) => it.expectsElection,
    'NOT_LEADER NO_LEADER LEADERSHIP_LOST SHUTTING_DOWN TRANSFERRING',
  ],
  ['polls the node', (it) => it.polls === 'node', 'OTHER_HISTORY UNAUTHORIZED'],
  [
    'polls all nodes',
    (it) => it.polls === 'all',
    'NOT_LEADER NO_LEADER NOT_READY SHUTTING_DOWN LEADERSHIP_LOST TIMEOUT',
  ],
  ['ends a transfer', (it) => it.endsTransfer, 'NOT_READY TRANSFERRING'],
  ['trusts the outcome', (it) => it.isResult, 'LEASE_EXPIRED QUEUE_FULL JOB_LOST'],
  ['splits a batch', (it) => it.splitsBatch, 'TOO_LARGE QUEUE_FULL NO_SPACE BAD_REQUEST'],
  ['rejects larger jobs', (it) => it.isFull, 'QUEUE_FULL NO_SPACE'],
  ['fails waiting updates', (it) => it.isOutage, 'UNREACHABLE NO_LEADER TIMEOUT'],
  [
    'keeps waiting for a lock',
    (it) => it.recovery === 'transient',
    'BUSY COMPACTED CONNECTION_LOST LEADERSHIP_LOST NO_LEADER NOT_LEADER NOT_READY SESSION_EXPIRED ' +
      'SHUTTING_DOWN TIMEOUT TOO_MANY_PENDING TRANSFERRING UNREACHABLE',
  ],
  [
    'stops a worker or a watch',
    (it) => it.recovery === 'fatal',
    'BAD_REQUEST UNKNOWN_OP UNAUTHORIZED TOO_LARGE OTHER_HISTORY CLOSED',
  ],
];

for (const [name, applies, codes] of DECISIONS) {
  test(`the client ${name} after the same error codes as the released one`, (t) => {
    t.deepEqual(CODES.filter((code) => applies(policyOf(code))).sort(), codes.split(' ').sort());
  });
}

test('a code of a newer node fails a lock, but does not stop a worker', (t) => {
  for (const code of ['NEW_CODE', 'constructor']) {
    const error = new RaftmqError('put', clientErrorReply(code as 'BUSY', 'new'));
    t.deepEqual([isTransient(error), isFatal(error)], [false, false]);
  }
});

test('BUSY is not transient if it names a limit, and an error of another class is fatal', (t) => {
  const reply = { ...clientErrorReply('BUSY', 'full'), limit: 'client.leases' };
  t.false(isTransient(new RaftmqError('lease.grant', reply)));
  t.true(isFatal(new TypeError('a bug')));
});
