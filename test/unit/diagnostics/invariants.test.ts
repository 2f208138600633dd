import test from 'ava';
import { explainTurn } from '../../../lib/diagnostics/explain.ts';
import { formatInput, formatOutput, formatState } from '../../../lib/diagnostics/format.ts';
import { summarizeState } from '../../../lib/diagnostics/invariants.ts';
import type { Input } from '../../../lib/raft/input.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { checkStep } from '../../sim/checkers/turn-invariants.ts';
import { append, entries, entryId, from, heartbeat, type Recovered } from '../raft/builders.ts';
import { leader, proposed, stableLeader, TestNode } from '../raft/test-node.ts';

/**
 * Tests for the invariants that are checked after every turn, and for the explanations of turns.
 */

const appendInput = from(2, append(3, '1/1', '3 3'));
const voteInput = from(2, { kind: 'RequestVote', term: 3, last: entryId('9/2') });
const matched: Message = { kind: 'AppendEntriesReply', term: 3, result: 'matched', index: 9 };

/**
 * Each case has the invariant that must fail, an input, and a function that falsifies the output.
 */
const VIOLATIONS: readonly [
  pattern: RegExp,
  input: Input,
  falsify: (valid: Output) => Partial<Output>,
][] = [
  [/a new term or vote is written/, voteInput, () => ({ write: null })],
  [/replacement entries do not count as persisted/, appendInput, () => ({ write: null })],
  [
    /new entries are written in the same turn/,
    appendInput,
    ({ write }) => ({ write: write && { ...write, entries: write.entries.slice(0, 1) } }),
  ],
  [
    /the persist acknowledgement matches the state/,
    appendInput,
    ({ write }) => ({
      write: write && { ...write, onPersisted: { ...write.onPersisted, last: 9 } },
    }),
  ],
  [
    /no message that requires a sync is sent immediately/,
    voteInput,
    ({ messagesAfterSync }) => ({ messages: messagesAfterSync, messagesAfterSync: [] }),
  ],
  [
    /a granted vote matches the vote in the hard state/,
    voteInput,
    ({ messagesAfterSync }) => ({
      messagesAfterSync: messagesAfterSync.map((envelope) => ({ ...envelope, to: 3 })),
    }),
  ],
  [
    /entries that are in the log/,
    appendInput,
    ({ messagesAfterSync }) => ({
      messagesAfterSync: messagesAfterSync.map((envelope) => ({ ...envelope, message: matched })),
    }),
  ],
  [
    /entries are applied in order/,
    appendInput,
    () => ({ applyBatch: { install: null, upTo: 1, entries: entries('1') } }),
  ],
  [/next turn is due/, voteInput, () => ({ wakeAt: 0 })],
  [/the status matches the state/, voteInput, ({ status }) => ({ status: { ...status, term: 1 } })],
];
for (const [pattern, input, falsify] of VIOLATIONS) {
  test(`checkStep rejects an output that violates: ${pattern.source}`, (t) => {
    const n1 = new TestNode(1, { log: '1 1' });
    const before = summarizeState(n1.output.state);
    const output = n1.turn(input);
    t.notThrows(() => checkStep(before, output));
    const error = t.throws(() => checkStep(before, { ...output, ...falsify(output) }), {
      instanceOf: InvariantViolation,
    });
    t.regex(error?.message ?? '', pattern);
  });
}

const voteRequest = (kind: 'RequestVote' | 'PreVote', term: number, last: string): Input =>
  from(2, { kind, term, last: entryId(last) });

/**
 * Returns a follower that lacks entry 2/1, which n3 reported as committed. It has not heard from n3
 * for long enough to consider vote requests.
 */
function laggingFollower(): TestNode {
  const n1 = new TestNode(1, { log: '1' });
  n1.receive(3, heartbeat(1, 1, '2/1'));
  n1.after(300);
  return n1;
}

function leaderWithRead(): TestNode {
  const n1 = stableLeader();
  n1.read(7);
  return n1;
}

const heartbeatAck = from(2, { kind: 'HeartbeatReply', term: 1, round: 2, last: entryId('1/1') });

/** Each case has a node, an input, and text that each sentence of the explanation must contain. */
const EXPLANATIONS: readonly (readonly [
  description: string,
  setup: Recovered | (() => TestNode),
  input: Input,
  ...expected: string[],
])[] = [
  ['nothing for an idle tick', {}, { kind: 'Tick' }],
  [
    'a granted vote',
    { log: '1 1' },
    voteRequest('RequestVote', 2, '2/1'),
    '§3.3',
    'last entry 2/1 is at least as up to date',
  ],
  [
    'a candidate whose log is behind',
    { log: '1 2' },
    voteRequest('RequestVote', 3, '9/1'),
    '§3.3',
    '(§3.6.1)',
  ],
  [
    'a candidate that lacks a committed entry',
    laggingFollower,
    voteRequest('RequestVote', 2, '1/1'),
    '§3.3',
    '(§3.6.3)',
    'n3',
  ],
  [
    'a vote request from an old term',
    { term: 3 },
    voteRequest('RequestVote', 2, '0/0'),
    'the current term is 3',
  ],
  [
    'a vote that was already cast',
    { term: 3, vote: 3 },
    voteRequest('RequestVote', 3, '0/0'),
    'in term 3 (§3.4)',
  ],
  [
    'a pre-vote while a leader is active',
    leader,
    voteRequest('PreVote', 9, '9/8'),
    'the current leader is still active',
  ],
  ['a new leader', {}, from(2, heartbeat(4, 1)), '§3.3', 'n2 is the leader of term 4'],
  [
    'a log conflict',
    { log: '1 1' },
    from(2, append(1, '5/1')),
    'n2 is the leader',
    'conflict to n2: the previous entry 5',
  ],
  [
    'replaced entries',
    { log: '1 1', term: 2 },
    from(2, append(2, '1/1', '2')),
    'n2 is the leader',
    '(§3.5)',
  ],
  [
    'a commit',
    leader,
    from(2, { ...matched, term: 1, index: 1 }),
    'a quorum',
    'ready to apply up to 1',
  ],
  [
    'a read that a heartbeat round confirms',
    leaderWithRead,
    heartbeatAck,
    'reads may be served at 1',
  ],
  ['a rejected proposal', {}, proposed([1]), 'no leader is known'],
];
for (const [description, setup, input, ...expected] of EXPLANATIONS) {
  test(`explainTurn explains ${description}`, (t) => {
    const n1 = typeof setup === 'function' ? setup() : new TestNode(1, setup);
    const before = summarizeState(n1.output.state);
    const lines = explainTurn(before, { now: n1.now, inputs: [input] }, n1.turn(input));
    t.is(lines.length, expected.length, lines.join('\n'));
    for (const [i, pattern] of expected.entries()) t.true(lines[i]?.includes(pattern), lines[i]);
  });
}

test('explainTurn explains an election timeout, a won election and a check-quorum step-down', (t) => {
  const n1 = new TestNode(1);
  const explain = (act: () => Output): string => {
    const before = summarizeState(n1.output.state);
    const output = act();
    return explainTurn(before, { now: n1.now, inputs: [] }, output).join('\n');
  };
  t.regex(
    explain(() => n1.timeout()),
    /the election deadline passed .* \(§9\.6\)/,
  );
  t.regex(
    explain(() => n1.winElection()),
    /a quorum voted for it in term 1/,
  );
  t.regex(
    explain(() => n1.after(600)),
    /a quorum has not replied for 600\.0 ms \(check-quorum, §6\.2\)/,
  );
});

test('states, inputs and outputs are formatted as text, with entries as ranges per term', (t) => {
  const n1 = stableLeader({ log: '1 1 1' });
  t.regex(formatState(n1.output.state), /^n1 leader term=2 .* log=1\.\.3\/1 4\/2 commit=4 /);
  t.is(formatInput(proposed([5, 6])), 'Proposed requestIds=5,6');
  const lines = formatOutput(n1.propose(5, 6));
  t.regex(
    lines.join('\n'),
    /^write entries=5\.\.6\/2 .*\nmessages .* to=n2 AppendEntries .*\n.*\naccepted requestIds=5,6 /,
  );
  n1.transferTo(2);
  t.regex(formatState(n1.output.state), / transfer=n2 /);
});
