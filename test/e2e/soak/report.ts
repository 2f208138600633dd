import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A check that keeps failing prints this many findings in each phase. The log file has them all. */
const PRINTED_PER_PHASE = 3;

/** Prints the progress and the findings of a run, and keeps them next to the logs of its nodes. */
export class Report {
  readonly directory = mkdtempSync(join(tmpdir(), 'raftmq-soak-'));
  readonly #startedAt = performance.now();
  /** The number of findings and the first one, by check. */
  readonly #findings = new Map<string, { count: number; readonly first: string }>();
  readonly #countsInPhase = new Map<string, number>();

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  get hasFindings(): boolean {
    return this.#findings.size > 0;
  }

  print(text: string): void {
    process.stdout.write(`${text}\n`);
    this.record(text);
  }

  printFields(label: string, fields: object): void {
    this.print(`${label}: ${JSON.stringify(fields)}`);
  }

  progress(text: string): void {
    this.print(`${formatTime(this.elapsedMs)}  ${text}`);
  }

  startPhase(description: string): void {
    this.#countsInPhase.clear();
    this.progress(`── ${description}`);
  }

  /** Records a finding. The run continues, and fails at its end. */
  fail(check: string, problem: string): void {
    const time = formatTime(this.elapsedMs);
    const entry = this.#findings.get(check) ?? { count: 0, first: `${time} ${problem}` };
    entry.count += 1;
    this.#findings.set(check, entry);
    const count = (this.#countsInPhase.get(check) ?? 0) + 1;
    this.#countsInPhase.set(check, count);
    const line = `${time}  FAILED ${check}: ${problem}`;
    if (count <= PRINTED_PER_PHASE) this.print(line);
    else this.record(line);
  }

  /** Runs `task`, and records its failure as a finding instead of throwing. */
  async attempt(check: string, task: () => Promise<unknown>): Promise<void> {
    try {
      await task();
    } catch (error) {
      this.fail(check, describeError(error));
    }
  }

  /** Writes to the log of the run only. Its timestamps match those of the nodes' logs. */
  record(text: string): void {
    this.appendLog('run', `${new Date().toISOString()} ${text}`);
  }

  appendLog(name: string, line: string): void {
    appendFileSync(join(this.directory, `${name}.log`), `${line}\n`);
  }

  /** Lists the failed checks. The logs are kept only if there are any. */
  close(): void {
    if (!this.hasFindings) return rmSync(this.directory, { recursive: true, force: true });
    this.print('\nFailed checks, with the number of findings and the first one:');
    for (const [check, { count, first }] of this.#findings) {
      this.print(`  ${check} (${count}): ${first.split('\n')[0]}`);
    }
    this.print(`The logs of the run and of its nodes are in ${this.directory}`);
  }
}

export function formatTime(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  return [Math.floor(seconds / 60), seconds % 60].map((n) => `${n}`.padStart(2, '0')).join(':');
}

export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const frames = (error.stack ?? '').split('\n').filter((line) => /^ +at /.test(line));
  return [error.message, ...frames.slice(0, 3)].join('\n');
}
