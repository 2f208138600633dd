/** Checks the manual's tables for users of BullMQ against BullMQ itself. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import test from 'ava';
import { Redis } from 'ioredis';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { HAS_REDIS, startRedisServer } from '../../support/redis-server.ts';
import { buildRecipes, importTracing } from '../manual/compile-recipes.ts';
import type { System } from './messages.ts';
import { RECIPES } from './recipes.ts';
import { formatReference, REFERENCE_PATH } from './reference.ts';
import type { Scenario } from './scenario.ts';
import { SCENARIOS, SCENARIOS_AND_RECIPES } from './scenarios/all.ts';
import { type Condition, type Environment, Trial } from './trial.ts';
import { WorkerHost } from './worker-host.ts';

// The systems have different default time zones, which UTC would hide.
process.env['TZ'] = 'Asia/Tokyo';
new NodeTracerProvider().register();

const RECIPES_PATH = 'docs/queues.md';
const REFERENCE = readFileSync(REFERENCE_PATH, 'utf8');
const SUMMARY =
  readFileSync('docs/migrating.md', 'utf8')
    .split(/^## /m)
    .find((text) => text.startsWith('Coming from BullMQ\n')) ?? '';
const ROWS = [...REFERENCE.matchAll(/^\|(?! BullMQ \|| -)(.*?)\|(.*)$/gm)].map(
  ([, name = '', text = '']) => ({ name: name.trim(), text: text.replaceAll('](../', '](') }),
);
const BULLMQ_DEFAULTS = { maxAttempts: 1, redeliver: true, backoffMs: 0 };
const CONDITIONS: readonly (readonly [Condition, string])[] = [
  ['undisturbed', 'nothing fails'],
  ['throw', 'a handler throws'],
  ['kill', 'the worker process is killed'],
  ['shutdown', 'a worker shuts down during a run'],
];

test('the reference is generated from the current scenarios', (t) => {
  t.is(REFERENCE, formatReference(), 'run "npm run docs -- bullmq" and commit the page');
});

test('each row has a scenario, and each scenario has a row', (t) => {
  t.deepEqual(
    ROWS.map(({ name }) => name).sort(),
    [...new Set(SCENARIOS.map(({ row }) => row))].sort(),
  );
});

// The worker with BullMQ's defaults is a whole program, which queue-recipes.slow.ts runs under
// these conditions.
test('each function of a recipe has a scenario', async (t) => {
  const printed = readFileSync(RECIPES_PATH, 'utf8').match(/(?<=^async function\*? )\w+/gm) ?? [];
  t.deepEqual(
    [...printed, ...Object.keys(await importTracing())],
    RECIPES.flatMap(({ row }) => row.split(', ')),
  );
});

test('the summary repeats each difference that the reference emphasizes', (t) => {
  const emphasized = REFERENCE.match(/\*\*.+?\*\*/g) ?? [];
  t.true(emphasized.length > 4, 'the differences are found');
  t.deepEqual(
    emphasized.filter((text) => !SUMMARY.includes(text)),
    [],
  );
});

test('the rows state exactly the differences that their scenarios expect', (t) => {
  for (const { name, text } of ROWS) {
    const quotes = SCENARIOS.flatMap(({ row, differences = [] }) =>
      row === name ? differences : [],
    );
    t.deepEqual(
      quotes.filter((quote) => !text.includes(quote)),
      [],
      `${name} omits a difference`,
    );
    const rest = quotes.reduce((unquoted, quote) => unquoted.replace(quote, ''), text);
    t.notRegex(rest, /BullMQ/, `${name} states a difference that no scenario quotes`);
  }
});

test('the pages name the settings and the version of BullMQ that the scenarios use', (t) => {
  const { version } = JSON.parse(readFileSync('node_modules/bullmq/package.json', 'utf8'));
  t.true(REFERENCE.includes(`BullMQ ${version.split('.', 2).join('.')}`));
  t.true(SUMMARY.includes(`configure(${inspect(BULLMQ_DEFAULTS)})`));
});

/** Returns the failure, if there is one. */
async function runTrial(
  environment: Environment,
  system: System,
  scenario: number,
): Promise<string[]> {
  const {
    row,
    differences,
    settings = BULLMQ_DEFAULTS,
    queue = `${system}-${scenario}`,
    script,
  } = SCENARIOS_AND_RECIPES[scenario] as Scenario;
  const trial = new Trial(environment, { system, scenario, queue });
  try {
    await trial.configure(settings);
    await script(trial);
    assert.ok(
      trial.used.disturb && trial.used.expectJobs,
      'the script must disturb a run and check the jobs',
    );
    assert.ok(
      differences || !trial.used.differ,
      'the scenario must quote the difference that it expects',
    );
    return [];
  } catch (error) {
    return [`${row} on ${system}: ${(error as Error).stack}`];
  } finally {
    await trial.close();
  }
}

const serialTest = testIf(HAS_REDIS, 'redis-server', { isSerial: true });

for (const [condition, description] of CONDITIONS) {
  serialTest(`each row and each recipe holds when ${description}`, async (t) => {
    const [redis, cluster] = [await startRedisServer(t), await startInProcessCluster(t, 1)];
    const connection = new Redis({ ...redis, maxRetriesPerRequest: null }).setMaxListeners(0);
    t.teardown(() => connection.disconnect());
    const recipesUrl = buildRecipes(t, RECIPES_PATH);
    const host = new WorkerHost({
      redis,
      recipesUrl,
      endpoints: cluster.config.nodes.map((node) => node.client),
    });
    t.teardown(() => host.kill());
    const client = cluster.client();
    const recipes = (await import(recipesUrl)).default(client);
    const environment = { condition, host, connection, client, recipes };
    const trials = SCENARIOS_AND_RECIPES.flatMap((scenario, i) => [
      ...(RECIPES.includes(scenario) ? [] : [runTrial(environment, 'bullmq', i)]),
      runTrial(environment, 'raftmq', i),
    ]);
    const failures = (await Promise.all(trials)).flat();
    t.is(failures.length, 0, failures.join('\n\n'));
  });
}
