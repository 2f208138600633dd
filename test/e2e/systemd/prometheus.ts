import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../support/wait.ts';

const ADDRESS = '127.0.0.1:9090';
const TIMEOUT_MS = 120_000;
const SPEEDUP = 10;
/** No rule looks back further than this, so it stands for a day. */
const RANGE_SECONDS_MAX = 15;
/** A shorter `for` would measure how fast this host starts a process. */
const FOR_SECONDS_MIN = 30;
const UNIT_SECONDS: Readonly<Record<string, number>> = { m: 60, h: 3600, d: 86_400 };
/** The first three measure the speed of this host. The test runs the backup timer in one step only. */
const UNRELATED = 'Raftmq(LoopStalls|LoopBusy|SlowSyncs|BackupMissing)';

function shortenDurations(rules: string): string {
  return rules
    .replaceAll(', 86400)', `, ${RANGE_SECONDS_MAX})`)
    .replace(/(for: |\[|offset )(\d+)([mhd])\b/g, (_, prefix, count, unit) => {
      const seconds = (count * (UNIT_SECONDS[unit] as number)) / SPEEDUP;
      if (prefix === 'for: ') return `${prefix}${Math.max(seconds, FOR_SECONDS_MIN)}s`;
      return `${prefix}${Math.min(seconds, RANGE_SECONDS_MAX)}s`;
    });
}

/** A Prometheus server with the shipped alerts. It ends with the PID namespace of the test. */
export class Prometheus {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  start(): void {
    const cwd = this.#directory;
    const config = {
      global: { scrape_interval: '2s', evaluation_interval: '1s' },
      rule_files: ['alerts.yaml'],
      scrape_configs: [
        {
          job_name: 'orders',
          file_sd_configs: [{ files: ['targets.json'], refresh_interval: '1s' }],
        },
      ],
    };
    writeFileSync(join(cwd, 'prometheus.yaml'), JSON.stringify(config));
    writeFileSync(
      join(cwd, 'alerts.yaml'),
      shortenDurations(readFileSync('monitoring/alerts.yaml', 'utf8')),
    );
    const args = ['--config.file=prometheus.yaml', '--storage.tsdb.path=tsdb', '--log.level=warn'];
    spawn('prometheus', [...args, `--web.listen-address=${ADDRESS}`], {
      cwd,
      stdio: ['ignore', 'inherit', 'inherit'],
    });
  }

  setTargets(ids: readonly number[]): void {
    const file = join(this.#directory, 'targets.json');
    writeFileSync(
      `${file}.new`,
      JSON.stringify([{ targets: ids.map((id) => `10.0.0.${id}:7401`) }]),
    );
    renameSync(`${file}.new`, file);
  }

  /** Returns the labels of the series that an expression selects. */
  async query(query: string): Promise<readonly Record<string, string>[]> {
    const response = await fetch(
      `http://${ADDRESS}/api/v1/query?${new URLSearchParams({ query })}`,
    );
    const text = await response.text();
    assert(response.ok, `${query} failed: ${text}`);
    return JSON.parse(text).data.result.map(({ metric }: { metric: unknown }) => metric);
  }

  /** Waits until an expression selects this number of series. */
  async waitFor(query: string, count = 1): Promise<void> {
    const check = async (): Promise<void> => {
      await sleep(250);
      const found = await this.query(query);
      assert(found.length === count, `found ${JSON.stringify(found)}`);
    };
    await eventually(check, `${query} did not select ${count} series`, TIMEOUT_MS);
  }

  /** Waits until no alert is pending or firing. */
  waitUntilQuiet(): Promise<void> {
    return this.waitFor(`ALERTS{alertname!~"${UNRELATED}"}`, 0);
  }

  /** Lists the alerts that have fired since a time of the wall clock. */
  listFired(sinceMs: number): Promise<readonly unknown[]> {
    return this.query(
      `last_over_time(ALERTS{alertstate="firing", alertname!~"${UNRELATED}"}[${Date.now() - sinceMs}ms])`,
    );
  }
}
