/** Runs the TypeScript examples of docs/state-machines.md. The package check runs its first program. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { readBlocks } from '../package/manual-checks.ts';
import { createProject } from './project.ts';

const BLOCKS = readBlocks('docs/state-machines.md').filter(({ language }) => language === 'ts');
const [BANK = '', CHECK, CALL, CONNECT = '', LEADER = '', TESTING, SIMULATION, UPGRADE, LOW_LEVEL] =
  BLOCKS.map(({ code }) => code);
const DEFINITION = BANK.slice(0, BANK.indexOf('const members'));
const COUNTER = new URL('../../../examples/counter.js', import.meta.url);

/** Starts `code` in its project, because the examples have relative data directories. */
function start(t: ExecutionContext, project: string, name: string, code: string, id = '') {
  const file = join(project, `${name}.mts`);
  writeFileSync(file, `process.chdir(import.meta.dirname);\n${code}`);
  return startProcess(t, process.execPath, [file, id]);
}

async function run(t: ExecutionContext, code: string): Promise<readonly string[]> {
  const { code: exitCode, lines, stderr } = await start(t, createProject(t), 'main', code).finish();
  t.is(exitCode, 0, stderr);
  return lines;
}

test('the page has no other examples than these tests run', (t) => {
  t.is(BLOCKS.length, 9);
});

test.serial('three replicas of the bank agree, and two of them serve a client', async (t) => {
  const project = createProject(t);
  const ports = [await freePorts(3), await freePorts(3), await freePorts(3)];
  const relocate = (code: string): string =>
    code.replace(/:75([123])([01])/g, (_, id, offset) => `:${ports[id - 1]?.[offset]}`);
  const replicas = ['1', '2', '3'].map((id) => start(t, project, id, relocate(BANK), id));
  for (const replica of replicas) await replica.waitForStdout(/^15$/);
  replicas[0]?.signal('SIGKILL');
  t.like(await start(t, project, 'client', relocate(CONNECT)).finish(), { code: 0, lines: ['15'] });
});

test.serial('the check rejects a fraction, and the handler an overdraft', async (t) => {
  const program = `${DEFINITION}
    await using node = await replicate(defineMachine({ ...bank, ${CHECK} }), { data: 'data' });
    await node.commands.book({ account: 'ada', amount: 0.5 }).catch(({ code }) => console.log(code));
    await node.commands.book({ account: 'ada', amount: 5 });
    const orderId = 'order-1';
    ${CALL}`;
  t.deepEqual(await run(t, program), ['BAD_AMOUNT', '5']);
});

test.serial('the work of the leader sends its command', async (t) => {
  const program = `${DEFINITION}
    const swept = Promise.withResolvers();
    const commands = { sweep: (_, rates) => swept.resolve(rates) };
    await using node = await replicate(defineMachine({ ...bank, commands }), { data: 'data' });
    const fetchRates = async () => [7];
    ${LEADER.replace('60_000', '10')}
    console.log(...(await swept.promise));
    await stop();`;
  t.deepEqual(await run(t, program), ['7']);
});

test.serial('the bank passes its test and one seed of its simulation', async (t) => {
  const program = `import assert from 'node:assert/strict';
    ${DEFINITION}
    ${TESTING}
    ${SIMULATION?.replace('seeds: 10', 'seeds: 1')}`;
  await run(t, program);
});

test.serial('version 2 upgrades the state that version 1 has stored', async (t) => {
  const program = `${DEFINITION}
    const old = await replicate(bank, { data: 'data' });
    await old.commands.book({ account: 'ada', amount: 5 });
    await old.stop();
    {
      ${UPGRADE}
      await using node = await replicate(bank, { data: 'data' });
      await node.ready;
      console.log(await node.queries.fees(), await node.commands.close('ada'));
    }`;
  t.deepEqual(await run(t, program), ['0 true']);
});

test.serial('runNode runs a state machine of the low-level interface', async (t) => {
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const program = `import { connect } from 'raftmq';
    import { Counter } from '${COUNTER}';
    const nodes = [${JSON.stringify({ id: 1, peer, client, events })}];
    ${LOW_LEVEL}
    const client = connect({ endpoints: ['${client}'] });
    console.log((await client.request('add', { by: 5 })).sum);
    await client.close();
    await node.stop();`;
  t.deepEqual(await run(t, program), ['5']);
});
