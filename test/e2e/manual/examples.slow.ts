/** Runs each example of the pages for applications as a program, with a cluster of its own. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { type CodeBlock, findCodeBlocks } from './code-blocks.ts';
import { createProject } from './project.ts';

// The example of a readiness check listens on this port.
process.env['PORT'] = '0';

const PAGES = [
  'docs/channels.md',
  'docs/embedded-nodes.md',
  'docs/library.md',
  'docs/locks.md',
  'docs/queue-groups.md',
  'docs/queues.md',
];

/** Defines the names of context.ts that these pages use. */
const CONTEXT = `
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';
process.chdir(process.argv[2]);
const client = connect({ endpoints: [process.argv[3]] });
const [send, write] = [async () => {}, async () => {}];
const emails = client.queue('emails');
Object.assign(globalThis, { client, emails, order: {}, report: {}, send, startNode, write });
`;
const WAITING = 'the example waits for a signal';

/** Ends an example after its workers have run, unless it stops by itself on a signal. */
function complete(code: string): string {
  const hasOwnClient = /startNode\(|connect\(/.test(code);
  const waitsForSignal = code.includes('SIGTERM');
  return [
    "import './context.mjs';",
    code.replace(/endpoints: \[.*?\]/, 'endpoints: [process.argv[3]]'),
    code.includes('emails.work(') ? 'await emails.idle();' : '',
    hasOwnClient || !waitsForSignal ? 'await globalThis.client.close();' : '',
    waitsForSignal ? `console.log('${WAITING}');` : '',
  ].join('\n');
}

/** Returns the path of each block's program. */
function build(t: ExecutionContext, blocks: readonly CodeBlock[]): readonly string[] {
  const project = createProject(t);
  writeFileSync(join(project, 'context.mjs'), CONTEXT);
  const sources = blocks.map(({ line, code }) => {
    const source = join(project, `line-${line}.mts`);
    writeFileSync(source, complete(code));
    return source;
  });
  const flags = ['--ignoreConfig', '--noCheck', '--noResolve', '--target', 'es2022'];
  execFileSync('node_modules/.bin/tsc', [...flags, ...sources]);
  return sources.map((source) => source.replace(/mts$/, 'mjs'));
}

/** Gives the queue `emails` a dead letter and a ready job. */
async function addJobs(client: Client): Promise<void> {
  const emails = client.queue('emails');
  await emails.publish({ to: 'nobody@example.com' });
  for await (const job of emails.jobs({ onError: () => {} })) {
    await job.fail('no such mailbox');
    break;
  }
  await emails.publish({ to: 'grace@example.com' });
}

async function checkExample(t: ExecutionContext, { page, line, code }: CodeBlock, program: string) {
  await using cluster = await testCluster({ size: 1 });
  await addJobs(cluster.client);
  const args = [program, temporaryDirectory(t), ...cluster.endpoints];
  const example = startProcess(t, process.execPath, args);
  const lines = code.match(/(?<=\/\/ Prints: ).*/g) ?? ([] as string[]);
  if (code.includes('SIGTERM')) {
    await example.waitForStdout(WAITING);
    example.signal('SIGTERM');
    lines.push(WAITING);
  }
  const result = await example.finish();
  t.deepEqual(
    { code: result.code, lines: result.lines, stderr: result.stderr },
    { code: 0, lines, stderr: '' },
    `${page}:${line}`,
  );
  t.like(await cluster.client.queue('emails').info(), { running: 0 }, `${page}:${line}`);
}

for (const page of PAGES) {
  test.serial(`the examples in ${page} print what their comments say, and exit`, async (t) => {
    // The options for production name other hosts, so code-blocks.slow.ts only compiles them.
    // The recipes for process managers are the `js` blocks of their page, which the package check runs.
    const blocks = findCodeBlocks(page, readFileSync(page, 'utf8')).filter(
      ({ code, language }) =>
        !code.includes('members:') && !(page === 'docs/embedded-nodes.md' && language === 'js'),
    );
    const programs = build(t, blocks);
    for (const [i, block] of blocks.entries()) await checkExample(t, block, programs[i] as string);
  });
}
