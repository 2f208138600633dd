import test from 'ava';
import { encodeRaftMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { CLUSTER } from '../../../lib/sim/identity.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';
import { generatePlan, type PlanChanges } from '../../../lib/sim/plan.ts';
import { runPlan } from '../../../lib/sim/run-seed.ts';
import { renderDiagram } from '../../../lib/sim/trace/diagram.ts';
import { renderSvg } from '../../../lib/sim/trace/diagram-svg.ts';
import { type TimeRange, TraceRecorder } from '../../../lib/sim/trace/recording.ts';
import { RunSummary } from '../../../lib/sim/trace/summary.ts';
import { renderRun, summarizeRun } from '../../../lib/sim/trace/trace-run.ts';
import type { Tracer } from '../../../lib/sim/trace/tracer.ts';
import { Violation, type ViolationKind } from '../../../lib/sim/violation.ts';

/** A short run of three servers, in which processes end, a clock jumps and mail is lost. */
const SEED = 128;
const CHANGES: PlanChanges = { size: 3, troubleMs: 600, connections: 1 };
const PLAN = generatePlan(SEED, CHANGES);

const APPEND: Envelope = {
  from: 1,
  to: 3,
  message: {
    kind: 'AppendEntries',
    term: 5,
    prev: { index: 11, term: 4 },
    entries: [makeEntry(12, 5, 'noop'), makeEntry(13, 5, 'noop')],
    commit: 11,
  },
};
const REPLY: Envelope = {
  from: 3,
  to: 1,
  message: { kind: 'AppendEntriesReply', term: 5, result: 'matched', index: 13 },
};

function framesOf(envelope: Envelope): readonly Uint8Array[] {
  return encodeRaftMessage(envelope, { cluster: CLUSTER, node: envelope.from, incarnation: 1 });
}

const SAYS = 'n1 → n3  AppendEntries term=5 prev=11/4 commit=11 entries=12..13/5';
const ONE = framesOf(APPEND);
const TWO = framesOf(APPEND);
const ANSWER = framesOf(REPLY);
const DAMAGED = [Buffer.from(ONE[0] as Uint8Array).fill(0xff, 9, 10), ONE[1] as Uint8Array];

/** What happened to mail, and what is said of it in a span. */
const MAIL: readonly (readonly [
  what: string,
  happens: (recording: TraceRecorder) => void,
  span: TimeRange,
  told: readonly string[],
])[] = [
  [
    'is known again by its frames, however often and late it comes',
    (one) => {
      one.onSend(10, 1, 3, ONE);
      for (const at of [12, 400]) one.onReceive(at, 1, 3, ONE);
    },
    {},
    [`${SAYS}  (sent 10.00)`, `${SAYS}  (sent 10.00, once more)`],
  ],
  [
    'that nobody has sent as it is was damaged on its way',
    (one) => {
      one.onSend(10, 1, 3, ONE);
      one.onReceive(12, 1, 3, DAMAGED);
    },
    {},
    [`${SAYS}  (never arrives)`, 'n1 → n3  damaged  (not sent like this)'],
  ],
  [
    'that was sent a moment before the end is under way',
    (one) => one.onSend(1000, 1, 3, ONE),
    {},
    [`${SAYS}  (under way)`],
  ],
  [
    'is drawn in the span that is asked for',
    (one) => {
      one.onSend(10, 1, 3, ONE);
      one.onReceive(12, 1, 3, ONE);
      one.onSend(14, 3, 1, ANSWER);
      one.onReceive(16, 3, 1, ANSWER);
      one.onSend(30, 1, 3, TWO);
      one.onReceive(33, 1, 3, TWO);
    },
    { fromMs: 11, toMs: 20 },
    [
      `${SAYS}  (sent 10.00)`,
      'n3 → n1  AppendEntriesReply term=5 result=matched index=13  (sent 14.00)',
    ],
  ],
];

function record(happens: (recording: TraceRecorder) => void): TraceRecorder {
  const recording = new TraceRecorder(PLAN);
  happens(recording);
  recording.onStop(1000, 2);
  return recording;
}

for (const [what, happens, span, told] of MAIL) {
  test(`mail ${what}`, (t) => {
    const lines = renderDiagram(record(happens).toDiagram(span)).split('\n');
    const ofMail = lines.filter((line) => line.includes('→'));
    t.deepEqual(
      ofMail.map((line) => line.slice(line.indexOf('n'))),
      told,
    );
  });
}

test('what is written into an SVG stays text', (t) => {
  const recording = record((one) => one.onSend(10, 1, 3, ONE));
  const svg = renderSvg(recording.toDiagram(), 'a <b> & "c"', '</text><script>');
  t.true(svg.includes('a &#60;b&#62; &#38; &#34;c&#34;'));
  t.false(svg.includes('<script'));
});

/** Notes what pictures and stories have to tell. */
class Facts implements Tracer {
  readonly leaders = new Set<string>();
  readonly strikes: string[] = [];

  onTurn(_at: Millis, id: NodeId, _turn: Turn, { status }: Output): void {
    if (status.role === 'leader') this.leaders.add(`n${id} leads term ${status.term}`);
  }

  onNote(_at: Millis, id: NodeId, line: string): void {
    if (line.startsWith('is struck: ')) this.strikes.push(`n${id} ${line}`);
  }
}

const facts = new Facts();
const story = new RunSummary();
const recording = new TraceRecorder(PLAN);
const watched = runPlan(PLAN, kvSystem, [facts, story, story.transcript, recording]);

test.before(async () => {
  await watched;
});

test('whoever watches changes nothing', async (t) => {
  const alone = await runPlan(PLAN, kvSystem);
  const { hash, violation } = await watched;
  t.is(hash, alone.hash);
  t.is(violation, null);
});

test('a picture and a story name every leader that was elected', (t) => {
  const picture = renderSvg(recording.toDiagram({ fromMs: 0 }), '', null);
  const told = story.format(1000).join('\n');
  t.true(facts.leaders.size > 1);
  for (const leader of facts.leaders) {
    t.true(picture.includes(leader), leader);
    t.true(told.includes(`${leader}: a quorum voted for it`), leader);
  }
});

test('a story tells every fault of the script, who votes, and who goes down and comes back', (t) => {
  const told = story.format(1000).join('\n');
  t.true(facts.strikes.length > 3);
  for (const strike of facts.strikes) t.true(told.includes(strike), strike);
  for (const words of [
    /n\d gets its vote: its log, up to/,
    /n\d is down/,
    /n\d begins in term \d/,
    /meanwhile .*commits .* answers to clients/,
  ])
    t.regex(told, words);
});

test('a story has no more lines than there is room for', (t) => {
  for (const linesMax of [3, 10, 25, 60, 200]) {
    const lines = story.format(linesMax);
    t.true(lines.length <= linesMax, `${lines.length} lines where there is room for ${linesMax}`);
    t.true(lines.length > linesMax / 2);
  }
});

test('what a violation names is told in detail', (t) => {
  const about = (violation: Violation | null) => story.format(60, violation).join('\n');
  /** Not every number: which entry ended a message, and what was asked, depends on the run. */
  const isToldOfSome = (rule: ViolationKind, what: string, ...words: readonly string[]): boolean =>
    Array.from({ length: 20 }, (_, i) => `${i + 2}`).some((number) => {
      const told = about(new Violation(rule, what.replace('N', number)));
      return words.every((one) => new RegExp(one.replace('N', number), 'm').test(told));
    });
  t.true(
    isToldOfSome(
      'invariant',
      'the log of n2 does not hold the entry N/1',
      'n\\d+ write .*entries=(\\d+\\.\\.)?N/',
      'n\\d+ sworn .* index=N$',
      'n\\d+ release .*upTo=N ',
    ),
  );
  const asked = 'client \\d+ asks N: ';
  t.true(isToldOfSome('history', 'client 1: get k1 (operation N) is stale', asked));
  const [before = ''] = about(null).split('the last moments in full:');
  t.notRegex(before, / index=\d+$| asks \d+: get/m);
});

test('a run is told with its end', async (t) => {
  const told = await summarizeRun({ seed: SEED, changes: CHANGES }, 80);
  t.is(told.at(-1), 'no rule was broken');
  t.deepEqual(told.slice(1, -1), story.format(78), 'the same seed is told in the same way');
  const drawn = await renderRun({ seed: SEED, changes: CHANGES }, 'text');
  t.regex(drawn, /^seed 128, 3 servers, \d+ to \d+ ms, without beats\n/);
});

test('an SVG is well formed and needs nothing else', (t) => {
  const svg = renderSvg(recording.toDiagram({ fromMs: 0 }), 'a run', null);
  for (const name of ['svg', 'text', 'line', 'title', 'style'])
    t.is(svg.split(`<${name}`).length, svg.split(`</${name}>`).length, name);
  t.false(/<script|<image|@import|@font-face|href|url\((?!#)/.test(svg));
  const lines = (kind: string): number => svg.split(`class="${kind}`).length - 1;
  for (const kind of [
    'mail votes',
    'mail append',
    'role leader',
    'role down',
    'cross',
    'commit',
    'blow',
  ])
    t.true(lines(kind) > 1, `${kind} is drawn`);
});
