import test from 'ava';
import { findChanges, judge } from './api-changes.ts';
import { parsePage, readReference } from './api-reference.ts';
import { findUnannounced } from './removed-names.ts';

const PAGE = `### Job

A delivery of a [job](#job).

| Property | Type | Description |
| ------ | ------ | ------ |
| \`attempt\` | \`number\` | The number of this delivery. |
| \`key?\` | \`string\` \\| \`null\` | - |

#### Job.retry()

\`\`\`ts
retry(id: number, options?: { delayMs?: number; }): void;
\`\`\`

Returns the job to its queue.

### LIMITS

\`\`\`ts
const LIMITS: {
  jobs: 5;
};
\`\`\`
`;

const edit = (from: string | RegExp, to: string) =>
  findChanges(parsePage('p', PAGE), parsePage('p', PAGE.replace(from, to)));

test('a changed type or description is a change of the name that has them', (t) => {
  for (const [from, to, name] of [
    ['this delivery.', '$& A crash does not count.', 'Job.attempt'],
    ['`null`', '`undefined`', 'Job.key'],
    ['key?', 'key', 'Job.key'],
    ['number; ', '$&force: boolean; ', 'Job.retry'],
    ['id: number', '$&, force?: boolean', 'Job.retry'],
    ['jobs: 5', 'jobs: 6', 'LIMITS.jobs'],
    ['its queue', 'the front', 'Job.retry'],
    ['(#job).', '$&\n\n*This name is not exported.*', 'Job'],
  ] as const) {
    t.deepEqual(
      edit(from, to).map(({ names }) => names),
      [[`p: ${name}`]],
      to,
    );
  }
});

test('wrapping, link targets, examples and new names are no changes', (t) => {
  for (const [from, to] of [
    ['job to', 'job\nto'],
    [/\((id.*)\)/, '(\n  $1\n)'],
    ['jobs: 5;', '$&\n  bytes: 9;'],
    ['#job', '#job-1'],
    [/$/, '\n**Example**\n\n```ts\njob.retry(1);\n```\n\n### Other\n\nIt is new.\n'],
    ['| - |\n', '$&| `id` | `number` | - |\n'],
    ['number; ', '$&onDone?: (a: A, b: B) => void; '],
    ['; }', '$&, more?: Map<A, B>'],
  ] as const) {
    t.deepEqual(edit(from, to), [], to);
  }
});

test('a judgement needs a reason, and covers only the change that it quotes', (t) => {
  const changes = edit('this delivery', 'this attempt');
  const withReason = (reason: string) => changes.map((change) => ({ ...change, reason }));
  t.regex(judge(changes, []).problems.join(), /Job.attempt.*this delivery.*this attempt/s);
  t.is(judge(changes, withReason(' ')).problems.length, 1);
  t.deepEqual(judge(changes, withReason('It is clearer.')).problems, []);
  const { problems } = judge(edit('this delivery', 'this run'), withReason('It is clearer.'));
  t.regex(problems.join(), /this run.*matches no change/s);
});

function remove(text: RegExp, unreleased: string, released = '', page = PAGE): readonly string[] {
  const changelog = `# Changelog\n\n## Unreleased\n\n### Gone\n\n${unreleased}\n\n## 0.9.0\n\n${released}\n`;
  return findUnannounced(parsePage('p', page), parsePage('p', page.replace(text, '')), changelog);
}

test('a removed name must be in a code span of the newest entry, and needs no judgement', (t) => {
  const row = /.*key.*\n/;
  t.deepEqual(edit(row, ''), []);
  for (const entry of ['`job.key` is gone.', 'Use `id` for `key`.'])
    t.deepEqual(remove(row, entry), [], entry);
  for (const entry of ['', '`Job` has no key, but an `id`.', '`keys` is gone.'])
    t.deepEqual(remove(row, entry, '`key` is new.'), ['p: Job.key'], entry);
});

test('a removed type stands for its members, and needs no mention if it was not exported', (t) => {
  const type = /### Job.*(?=### LIMITS)/s;
  t.deepEqual(remove(type, ''), ['p: Job']);
  t.deepEqual(remove(type, '`Job` is gone.'), []);
  t.deepEqual(remove(type, '', '', PAGE.replace('(#job).', '$& *This name is not exported.*')), []);
});

test('a removed setting must be named with its section', (t) => {
  const released = new Map([['settings: raft.heartbeat', 'A setting.']]);
  const check = (entry: string) => findUnannounced(released, new Map(), `## 1.0.0\n${entry}`);
  t.deepEqual([check('`heartbeat`').length, check('`raft.heartbeat`').length], [1, 0]);
});

test('the reference has exports, members, parameters, settings and metrics', (t) => {
  const reference = readReference('.');
  for (const name of [
    'node: startNode',
    'raftmq: Client.put',
    'raftmq: Job.attempt',
    'raftmq: Raw.bytes',
    'testing: TestCluster.start(machine)',
    'settings: raft.heartbeat',
    'metrics: raftmq_log_sync_duration_seconds',
  ]) {
    t.truthy(reference.get(name), name);
  }
});
