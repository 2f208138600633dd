/** Cron jobs whose ticks the leaders of both builds compute in turn during an upgrade. */
import type { Client, Job } from '../../../../lib/client/client.ts';
import { eventually } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Report } from '../report.ts';

const [PERIOD_MS, QUEUE] = [2000, 'cron'];
/** These have an offset that is not a whole hour, summer time, and a name that only ICU knows. */
const TIME_ZONES = ['Asia/Kathmandu', 'Europe/Berlin', 'PST'];

export class UpgradedCron {
  readonly #report: Report;
  /** The ticks that have run, by the time zone of their job. */
  readonly #ticks = new Map(TIME_ZONES.map((timeZone) => [timeZone, new Set<number>()]));

  private constructor(report: Report) {
    this.#report = report;
  }

  static async start(report: Report, client: Client): Promise<UpgradedCron> {
    const [cron, queue] = [new UpgradedCron(report), client.queue<string>(QUEUE)];
    for (const timeZone of TIME_ZONES) {
      const repeat = { cron: '*/2 * * * * *', timeZone };
      await retryUntilDone(() => queue.publish(timeZone, { key: timeZone, repeat }));
    }
    queue.work((job) => cron.#run(job));
    return cron;
  }

  /** Waits until each job has run for a further tick, and returns the number of all ticks. */
  async waitForTicks(): Promise<number> {
    const wait = async ([timeZone, ticks]: [string, Set<number>]): Promise<void> => {
      const before = ticks.size;
      await eventually(() => ticks.size > before, `the cron job in ${timeZone} has stopped`);
    };
    await Promise.all([...this.#ticks].map(wait));
    return this.#ticks.values().reduce((sum, { size }) => sum + size, 0);
  }

  #run({ value: timeZone, tickAt }: Job<string>): void {
    const [ticks, tickMs] = [this.#ticks.get(timeZone) as Set<number>, Number(tickAt)];
    const lastMs = Math.max(...ticks);
    if (tickMs % PERIOD_MS !== 0 || tickMs < lastMs)
      this.#report.fail(QUEUE, `the job in ${timeZone} ran for the tick ${tickMs} after ${lastMs}`);
    ticks.add(tickMs);
  }
}
