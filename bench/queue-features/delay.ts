import { setTimeout as sleep } from 'node:timers/promises';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { median, round3 } from '../../lib/cli/bench/stats.ts';
import { time } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { printFigures, withOwnCluster } from './own-cluster.ts';

const DELAY_MS = 100;
const SAMPLES_PER_ROUND = 3;
const IDLE_MS = 300;

/** Measures by how much the time from the call of `publish` until the handler starts exceeds the delay. */
export function measureDelayEnd(harness: Harness): Promise<void> {
  return withOwnCluster(harness, 'delay', 1, async ({ client }) => {
    const queue = client.queue('delay');
    let onStarted = (): void => {};
    await using _worker = queue.work(() => onStarted());
    const runJob = (): Promise<void> =>
      new Promise((resolve, reject) => {
        onStarted = resolve;
        queue.publish(JOB_VALUE, { delayMs: DELAY_MS }).catch(reject);
      });
    await runJob(); // Waits for the worker to connect.
    const lateness: number[] = [];
    for (let i = 0; i < harness.options.rounds * SAMPLES_PER_ROUND; i += 1) {
      // The pauses differ, so that the samples do not fall into step with a timer of the node.
      await sleep(IDLE_MS + ((37 * i) % DELAY_MS));
      lateness.push((await time(runJob)) - DELAY_MS);
    }
    printFigures(harness, 'delay', {
      least_late_ms: round3(Math.min(...lateness)),
      median_late_ms: round3(median(lateness)),
      most_late_ms: round3(Math.max(...lateness)),
      ratio: round3(1 + median(lateness) / DELAY_MS),
    });
  });
}
