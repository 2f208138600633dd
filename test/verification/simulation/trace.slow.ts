import test from 'ava';
import { encodeRaftMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { CLUSTER } from '../../../lib/sim/identity.ts';
import type { PlanChanges } from '../../../lib/sim/plan.ts';
import type { Tracer } from '../../../lib/sim/tracer.ts';
import { Violation, type ViolationKind } from '../../../lib/sim/violation.ts';
import { kvSystem } from '../../sim/kv-system.ts';
import { runPlan } from '../../sim/run-seed.ts';
import { renderDiagram } from '../../sim/scenarios/trace/diagram.ts';
import { renderSvg } from '../../sim/scenarios/trace/diagram-svg.ts';
import { type TimeRange, TraceRecorder } from '../../sim/scenarios/trace/recording.ts';
import { RunSummary } from '../../sim/scenarios/trace/summary.ts';
import { renderRun, summarizeRun } from '../../sim/scenarios/trace/trace-run.ts';
import { generateSeedPlan } from '../../sim/seed-cycle.ts';

/** A short run of three nodes with crashes, a clock jump and lost messages. */
const SEED = 128;
const CHANGES: PlanChanges = { size: 3, troubleMs: 600, connections: 1 };
const PLAN = generateSeedPlan(SEED, CHANGES);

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

function encode(envelope: Envelope): readonly Uint8Array[] {
  return encodeRaftMessage(envelope, { cluster: CLUSTER, node: envelope.from, incarnation: 1 });
}

const APPEND_LINE = 'n1 → n3  AppendEntries term=5 prev=11/4 commit=11 entries=12..13/5';
const ONE = encode(APPEND);
const TWO = encode(APPEND);
const REPLY_FRAMES = encode(REPLY);
const DAMAGED = [Buffer.from(ONE[0] as Uint8Array).fill(0xff, 9, 10), ONE[1] as Uint8Array];

/** Sequences of sends and arrivals, and the diagram lines that are expected for a time range. */
const MESSAGE_CASES: readonly (readonly [
  behavior: string,
  act: (recorder: TraceRecorder) => void,
  range: TimeRange,
  expected: readonly string[],
])[] = [
  [
    'matches late and duplicate arrivals to the original send',
    (recorder) => {
      recorder.onSend(10, 1, 3, ONE);
      for (const at of [12, 400]) recorder.onReceive(at, 1, 3, ONE);
    },
    {},
    [`${APPEND_LINE}  (sent 10.00)`, `${APPEND_LINE}  (sent 10.00, duplicate)`],
  ],
  [
    'shows a corrupted message as a lost one and a damaged one',
    (recorder) => {
      recorder.onSend(10, 1, 3, ONE);
      recorder.onReceive(12, 1, 3, DAMAGED);
    },
    {},
    [`${APPEND_LINE}  (lost)`, 'n1 → n3  damaged  (corrupted or injected)'],
  ],
  [
    'shows a message that was sent just before the end as in flight',
    (recorder) => recorder.onSend(1000, 1, 3, ONE),
    {},
    [`${APPEND_LINE}  (in flight)`],
  ],
  [
    'shows only the messages in the requested time range',
    (recorder) => {
      recorder.onSend(10, 1, 3, ONE);
      recorder.onReceive(12, 1, 3, ONE);
      recorder.onSend(14, 3, 1, REPLY_FRAMES);
      recorder.onReceive(16, 3, 1, REPLY_FRAMES);
      recorder.onSend(30, 1, 3, TWO);
      recorder.onReceive(33, 1, 3, TWO);
    },
    { fromMs: 11, toMs: 20 },
    [
      `${APPEND_LINE}  (sent 10.00)`,
      'n3 → n1  AppendEntriesReply term=5 result=matched index=13  (sent 14.00)',
    ],
  ],
];

function record(act: (recorder: TraceRecorder) => void): TraceRecorder {
  const recorder = new TraceRecorder(PLAN);
  act(recorder);
  recorder.onStop(1000, 2);
  return recorder;
}

for (const [behavior, act, range, expected] of MESSAGE_CASES) {
  test(`the diagram ${behavior}`, (t) => {
    const lines = renderDiagram(record(act).toDiagram(range)).split('\n');
    const messageLines = lines.filter((line) => line.includes('→'));
    t.deepEqual(
      messageLines.map((line) => line.slice(line.indexOf('n'))),
      expected,
    );
  });
}

test('the diagram shows the whole of a long range', (t) => {
  const recorder = record((target) => {
    for (let at = 1; at <= 900; at++) target.onSend(at, 1, 3, ONE);
  });
  t.is(renderDiagram(recorder.toDiagram({ fromMs: 0 })).match(/→/g)?.length, 900);
});

test('the SVG renderer escapes text', (t) => {
  const recorder = record((target) => target.onSend(10, 1, 3, ONE));
  const svg = renderSvg(recorder.toDiagram(), 'a <b> & "c"', '</text><script>');
  t.true(svg.includes('a &#60;b&#62; &#38; &#34;c&#34;'));
  t.false(svg.includes('<script'));
});

/** Collects the leaders and faults that diagrams and summaries must mention. */
class FactCollector implements Tracer {
  readonly leaders = new Set<string>();
  readonly faults: string[] = [];

  onTurn(_at: Millis, id: NodeId, _turn: Turn, { status }: Output): void {
    if (status.role === 'leader') this.leaders.add(`n${id} is leader of term ${status.term}`);
  }

  onNote(_at: Millis, id: NodeId, line: string): void {
    if (line.startsWith('fault: ')) this.faults.push(`n${id} ${line}`);
  }
}

const facts = new FactCollector();
const summary = new RunSummary();
const recorder = new TraceRecorder(PLAN);
const traced = runPlan(PLAN, kvSystem, [facts, summary, summary.transcript, recorder]);

test.before(async () => {
  await traced;
});

test('tracers do not change a run', async (t) => {
  const alone = await runPlan(PLAN, kvSystem);
  const { hash, violation } = await traced;
  t.is(hash, alone.hash);
  t.is(violation, null);
});

test('the SVG and the summary mention every elected leader', (t) => {
  const svg = renderSvg(recorder.toDiagram({ fromMs: 0 }), '', null);
  const text = summary.format(1000).join('\n');
  t.true(facts.leaders.size > 1);
  for (const leader of facts.leaders) {
    t.true(svg.includes(leader), leader);
    t.true(text.includes(`${leader}: becomes leader: a quorum voted for it`), leader);
  }
});

test('the summary mentions every scheduled fault, and votes, crashes and restarts', (t) => {
  const text = summary.format(1000).join('\n');
  t.true(facts.faults.length > 3);
  for (const fault of facts.faults) t.true(text.includes(fault), fault);
  for (const pattern of [
    /grants its vote to n\d: the candidate's last entry/,
    /n\d is down/,
    /n\d starts in term \d/,
    /meanwhile .*commits .* replies to clients/,
  ])
    t.regex(text, pattern);
});

test('the summary respects its line limit', (t) => {
  for (const linesMax of [3, 10, 25, 60, 200]) {
    const lines = summary.format(linesMax);
    t.true(lines.length <= linesMax, `${lines.length} lines with a limit of ${linesMax}`);
    t.true(lines.length > linesMax / 2);
  }
});

test('the summary includes details about the entries and requests in a violation', (t) => {
  const summarize = (violation: Violation | null) => summary.format(60, violation).join('\n');
  /** Tries several numbers, because the batch boundaries and the requests depend on the run. */
  const mentionsForSome = (
    rule: ViolationKind,
    message: string,
    ...patterns: readonly string[]
  ): boolean =>
    Array.from({ length: 60 }, (_, i) => `${i + 2}`).some((number) => {
      const text = summarize(new Violation(rule, message.replace('N', number)));
      return patterns.every((pattern) => new RegExp(pattern.replace('N', number), 'm').test(text));
    });
  t.true(
    mentionsForSome(
      'invariant',
      'the log of n2 lacks the committed entry N/1',
      'n\\d+ write .*entries=(\\d+\\.\\.)?N/',
      'n\\d+ messagesAfterSync .* index=N$',
      'n\\d+ applyBatch .*upTo=N ',
    ),
  );
  const sent = 'client \\d+ sends N: ';
  t.true(mentionsForSome('history', 'client 1: get k1 (operation N) is stale', sent));
  const [before = ''] = summarize(null).split('last events in full:');
  t.notRegex(before, / index=\d+$| sends \d+: get/m);
});

test('summarizeRun and renderRun describe a seed and its result', async (t) => {
  const text = await summarizeRun({ seed: SEED, changes: CHANGES }, 80);
  t.is(text.at(-1), 'no violations');
  t.deepEqual(text.slice(1, -1), summary.format(78), 'the same seed has the same summary');
  const rendered = await renderRun({ seed: SEED, changes: CHANGES }, 'text');
  t.regex(rendered, /^seed 128, 3 nodes, \d+ to \d+ ms, heartbeats omitted\n/);
});

test('the SVG is well formed and self-contained', (t) => {
  const svg = renderSvg(recorder.toDiagram({ fromMs: 0 }), 'a run', null);
  for (const name of ['svg', 'text', 'line', 'title', 'style'])
    t.is(svg.split(`<${name}`).length, svg.split(`</${name}>`).length, name);
  t.false(/<script|<image|@import|@font-face|href|url\((?!#)/.test(svg));
  const lines = (kind: string): number => svg.split(`class="${kind}`).length - 1;
  for (const kind of [
    'message votes',
    'message append',
    'role leader',
    'role down',
    'cross',
    'commit',
    'note',
  ])
    t.true(lines(kind) > 1, `${kind} is drawn`);
});
