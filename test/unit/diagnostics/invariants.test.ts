import test from 'ava';
import { explainTurn } from '../../../lib/diagnostics/explain.ts';
import { formatInput, formatOutput, formatState } from '../../../lib/diagnostics/format.ts';
import { checkStep, summarizeState } from '../../../lib/diagnostics/invariants.ts';
import type { Input } from '../../../lib/raft/input.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { append, entries, entryId, from, heartbeat, type Recovered } from '../raft/builders.ts';
import { leader, proposed, stableLeader, TestNode } from '../raft/test-node.ts';

/**
 * Tests for the invariants that are checked after every turn, and for the explanations of turns.
 */

const takesEntries = from(2, append(3, '1/1', '3 3'));
const votes = from(2, { kind: 'RequestVote', term: 3, last: entryId('9/2') });
const matched: Message = { kind: 'AppendEntriesReply', term: 3, result: 'matched', index: 9 };

/**
 * Each case has the invariant that must fail, an input, and a function that falsifies the output.
 */
const WRONG: readonly [rule: RegExp, input: Input, wrong: (right: Output) => Partial<Output>][] = [
  [/term or vote is written down/, votes, () => ({ write: null })],
  [/is not stored yet/, takesEntries, () => ({ write: null })],
  [
    /new entries are written down/,
    takesEntries,
    ({ write }) => ({ write: write && { ...write, entries: write.entries.slice(0, 1) } }),
  ],
  [
    /a receipt speaks of the state/,
    takesEntries,
    ({ write }) => ({
      write: write && { ...write, onPersisted: { ...write.onPersisted, last: 9 } },
    }),
  ],
  [
    /free mail is free/,
    votes,
    ({ messagesAfterSync }) => ({ messages: messagesAfterSync, messagesAfterSync: [] }),
  ],
  [
    /the vote that is cast/,
    votes,
    ({ messagesAfterSync }) => ({
      messagesAfterSync: messagesAfterSync.map((mail) => ({ ...mail, to: 3 })),
    }),
  ],
  [
    /entries that are in the log/,
    takesEntries,
    ({ messagesAfterSync }) => ({
      messagesAfterSync: messagesAfterSync.map((mail) => ({ ...mail, message: matched })),
    }),
  ],
  [
    /released in order/,
    takesEntries,
    () => ({ applyBatch: { install: null, upTo: 1, entries: entries('1') } }),
  ],
  [/next turn is due/, votes, () => ({ wakeAt: 0 })],
  [/the view shows the state/, votes, ({ status }) => ({ status: { ...status, term: 1 } })],
];
for (const [rule, input, wrong] of WRONG) {
  test(`checkStep rejects an output that violates: ${rule.source}`, (t) => {
    const n1 = new TestNode(1, { log: '1 1' });
    const before = summarizeState(n1.output.state);
    const outcome = n1.turn(input);
    t.notThrows(() => checkStep(before, outcome));
    const error = t.throws(() => checkStep(before, { ...outcome, ...wrong(outcome) }), {
      instanceOf: InvariantViolation,
    });
    t.regex(error?.message ?? '', rule);
  });
}

const asks = (kind: 'RequestVote' | 'PreVote', term: number, last: string): Input =>
  from(2, { kind, term, last: entryId(last) });

/**
 * A follower that lacks entry 2/1, which n3 reported as committed. Leader stickiness has expired.
 */
function outpaced(): TestNode {
  const n1 = new TestNode(1, { log: '1' });
  n1.receive(3, heartbeat(1, 1, '2/1'));
  n1.after(300);
  return n1;
}

function asked(): TestNode {
  const n1 = stableLeader();
  n1.read(7);
  return n1;
}

const confirms = from(2, { kind: 'HeartbeatReply', term: 1, round: 2, last: entryId('1/1') });

/** Each case has a node, an input, and text that each sentence of the explanation must contain. */
const WHY: readonly (readonly [
  what: string,
  one: Recovered | (() => TestNode),
  input: Input,
  ...rules: string[],
])[] = [
  ['nothing', {}, { kind: 'Tick' }],
  [
    'a granted vote',
    { log: '1 1' },
    asks('RequestVote', 2, '2/1'),
    '§3.3',
    'last entry 2/1 is at least as up to date',
  ],
  [
    'a candidate whose log is behind',
    { log: '1 2' },
    asks('RequestVote', 3, '9/1'),
    '§3.3',
    '(§3.6.1)',
  ],
  [
    'a candidate that lacks a committed entry',
    outpaced,
    asks('RequestVote', 2, '1/1'),
    '§3.3',
    '(§3.6.3)',
    'n3',
  ],
  [
    'a vote request from an old term',
    { term: 3 },
    asks('RequestVote', 2, '0/0'),
    'the current term is 3',
  ],
  [
    'a vote that was already cast',
    { term: 3, vote: 3 },
    asks('RequestVote', 3, '0/0'),
    'in term 3 (§3.4)',
  ],
  [
    'a pre-vote while a leader is active',
    leader,
    asks('PreVote', 9, '9/8'),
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
    'replaced',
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
  ['a read that a heartbeat round confirms', asked, confirms, 'reads may be served at 1'],
  ['a rejected proposal', {}, proposed([1]), 'no leader is known'],
];
for (const [what, one, input, ...rules] of WHY) {
  test(`explainTurn explains ${what}`, (t) => {
    const n1 = typeof one === 'function' ? one() : new TestNode(1, one);
    const before = summarizeState(n1.output.state);
    const told = explainTurn(before, { now: n1.now, inputs: [input] }, n1.turn(input));
    t.is(told.length, rules.length, told.join('\n'));
    for (const [i, rule] of rules.entries()) t.true(told[i]?.includes(rule), told[i]);
  });
}

test('explainTurn explains an election timeout, a won election and a check-quorum step-down', (t) => {
  const n1 = new TestNode(1);
  const why = (act: () => Output): string => {
    const before = summarizeState(n1.output.state);
    const outcome = act();
    return explainTurn(before, { now: n1.now, inputs: [] }, outcome).join('\n');
  };
  t.regex(
    why(() => n1.timeout()),
    /the election deadline passed .* \(§9\.6\)/,
  );
  t.regex(
    why(() => n1.winElection()),
    /a quorum voted for it in term 1/,
  );
  t.regex(
    why(() => n1.after(600)),
    /a quorum has not answered for 600\.0 ms: .* §6\.2\)/,
  );
});

test('states, inputs and outputs are formatted as text, with entries as ranges per term', (t) => {
  const n1 = stableLeader({ log: '1 1 1' });
  t.regex(formatState(n1.output.state), /^n1 leader term=2 .* log=1\.\.3\/1 4\/2 commit=4 /);
  t.is(formatInput(proposed([5, 6])), 'Proposed requestIds=5,6');
  const told = formatOutput(n1.propose(5, 6));
  t.regex(
    told.join('\n'),
    /^write entries=5\.\.6\/2 .*\nfree .* to=n2 AppendEntries .*\n.*\naccepted tokens=5,6 /,
  );
  n1.transferTo(2);
  t.regex(formatState(n1.output.state), / transfer=n2 /);
});
