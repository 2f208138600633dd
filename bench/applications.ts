/** Helpers for the benchmarks that compare the applications of two builds. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median } from '../lib/cli/bench/stats.ts';

export const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url));

/** Prints the median of each side. The sides swap their order in each round. */
export async function compare<Side>(
  harness: Harness,
  figure: string,
  sides: readonly Side[],
  measure: (side: Side, name: string) => Promise<number> | number,
): Promise<void> {
  const entries = sides.map((side, i) => ({ side, i, samples: [] as number[] }));
  for (let round = 0; round < harness.options.rounds; round += 1) {
    for (const { side, i, samples } of round % 2 === 0 ? entries : entries.toReversed()) {
      samples.push(await measure(side, `${figure}-${round}-${i}`));
    }
  }
  const [own, other] = entries.map(({ samples }) => Math.round(median(samples)));
  const ratio = own && other ? `, ratio ${(own / other).toFixed(2)}` : '';
  const comparison = other === undefined ? '' : `, other build ${other}${ratio}`;
  harness.printResult({ figure, own, other }, `${figure.padEnd(28)} ${own}${comparison}`);
}

/** Returns a process and its children. Without /proc, it returns only the process. */
export function listProcesses(pid = 0): readonly number[] {
  const path = `/proc/${pid}/task/${pid}/children`;
  const children = existsSync(path) ? readFileSync(path, 'utf8').split(' ') : [];
  return [pid, ...children.filter(Boolean).map(Number)];
}

export function receive(host: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    const onExit = (): void => reject(new BenchError('an application has exited'));
    host.once('exit', onExit).once('message', (figure: number) => {
      host.off('exit', onExit);
      resolve(figure);
    });
  });
}

export async function stopHost(host: ChildProcess): Promise<void> {
  if (host.kill('SIGKILL')) await once(host, 'exit');
}
