import assert from 'node:assert/strict';
import { join } from 'node:path';
import { eventually } from '../../support/wait.ts';
import { compileRelease } from '../../verification/previous-release/build.ts';
import { RELEASES } from '../../verification/previous-release/releases.ts';
import { ProcessCluster } from '../support/cluster.ts';
import { PREPARE } from './causes.ts';
import type { Plan } from './plan.ts';
import { type Builds, Trial } from './trial.ts';

/** The last release without a fixed share for the data. */
export const OLDER_COMMIT = RELEASES['0.5.0'];
/** The operator keeps this share of the records that fit, and the application adds the next one. */
const KEPT_SHARE = 0.6;
const ADDED_SHARE = 0.1;

export function mainOf(checkout: string): string {
  return join(checkout, 'dist/lib/cli/main.js');
}

export function compileOlder(): string {
  return mainOf(compileRelease(OLDER_COMMIT));
}

/**
 * Fills a disk, follows the advice of the error, and checks that writes resume and nothing is lost.
 * Returns a description of the remedy.
 */
export async function runTrial(plan: Plan, builds: Builds): Promise<string> {
  const raft = { diskStall: 30_000, ...(plan.nodes > 1 && { election: [1500, 3000] }) };
  const cluster = await ProcessCluster.start({
    nodes: plan.nodes,
    settings: { raft },
    deferStart: true,
    observer: { onLine() {}, onExit() {} },
  });
  const trial = new Trial(plan, cluster, builds);
  let [advice, remedy] = ['none yet', 'none yet'];
  try {
    await PREPARE[plan.cause](trial);
    advice = await trial.fill();
    if (plan.signalAtLimit) {
      await trial.restart(plan.signalAtLimit);
      advice = await trial.fill();
    }
    const { data, dataLimit } = await trial.measure();
    const fittingShare = dataLimit < data ? dataLimit / data : 1;
    const added = ADDED_SHARE * fittingShare * trial.contents.count;
    remedy = await followAdvice(trial, advice, 1 - KEPT_SHARE * fittingShare);
    await checkWritesResume(trial, added);
    if (plan.signalAtEnd) await trial.restart(plan.signalAtEnd);
    await checkNothingIsLost(trial);
    return remedy;
  } catch (cause) {
    const lines = [
      cause,
      `plan: ${JSON.stringify(plan)}`,
      `advice: ${advice}`,
      `remedy: ${remedy}`,
    ];
    throw new Error([...lines, cluster.allLogs()].join('\n'), { cause });
  } finally {
    await cluster.killAll();
    trial.disk.unmount();
    await cluster.close();
  }
}

/** Each remedy that an error offers must work on its own. */
async function followAdvice(trial: Trial, advice: string, share: number): Promise<string> {
  const { contents, client, plan, disk } = trial;
  if (plan.prefersShrinking && contents.advice.test(advice)) return contents.shrink(client, share);
  assert.match(advice, /free up space|delete unneeded files/);
  disk.removeForeignFiles();
  return 'deleted the files of another program';
}

/** A node may take a moment to notice the remedy. After that, it must reject no write. */
async function checkWritesResume(trial: Trial, added: number): Promise<void> {
  const { contents, client, plan } = trial;
  const bytes = (contents.count + added) * plan.valueBytes;
  await eventually(() => contents.grow(client), 'writes did not resume');
  await trial.growTo(bytes);
}

async function checkNothingIsLost(trial: Trial): Promise<void> {
  const { cluster, client, contents } = trial;
  const { rev } = await client.put('last', 1);
  for (const id of cluster.ids) await (await cluster.caughtUp(id, rev)).close();
  await contents.verify(
    client,
    cluster.ids.map((id) => trial.connect([id])),
  );
  for (const line of cluster.ids.flatMap((id) => cluster.log(id).split('\n').slice(0, -1))) {
    assert.doesNotThrow(() => JSON.parse(line), `a line of the log is not JSON: ${line}`);
    assert.doesNotMatch(line, /fatal/);
  }
  await client.close();
}
