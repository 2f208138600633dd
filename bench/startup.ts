/**
 * `npm run benchmark -- startup`: measures the CPU time of a program that runs one job, of `raftmq put`, and of an
 * idle embedded node. With `--other DIR`, two builds take turns, so that background load affects
 * them equally. It needs bash, and the idle figures need Linux.
 */
import { type ChildProcess, execFile, fork } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { compare, listProcesses, receive, stopHost } from './applications.ts';
import { findCommand, findNodeLibrary, listCheckouts } from './other-build.ts';
import { runInRotation } from './slices.ts';
import { runStandalone } from './standalone.ts';
import { THIS_BUILD } from './this-build.ts';

const PROGRAM = fileURLToPath(new URL('./startup-program.js', import.meta.url));
/** `times` prints the user and system time of the shell, and then those of its descendants. */
const TIMED = 'export LC_ALL=C; "$@" > /dev/null && times';
/** The first starts read a build from the disk, and reach a node that has not compiled its code yet. */
const WARM_UP_STARTS = 2;
/** V8 shrinks a new heap with full collections after about eight seconds, which is no cost of idling. */
const WARM_UP_IDLE_SAMPLES = 2;

await runStandalone(
  {
    measures: 'the CPU time of starting and of idling',
    options: {
      other: [
        'DIR',
        'compare with the built raftmq checkout in DIR, and with a copy of this build as a control',
      ],
      rounds: ['N', 'number of samples of each build and figure (default: 7)', BENCH.rounds[2]],
      seconds: [
        'S',
        'length of each idle sample in seconds, after a warm-up of twice that (default: 10)',
        BENCH.seconds[2],
      ],
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: 7, seconds: 10 },
    clientMode: () => 'library',
  },
  async (harness, { other }) => {
    const builds = listCheckouts(harness, other);
    await compareStarts(harness, 'empty_program_cpu_ms', [THIS_BUILD], () =>
      measureProgram('-e', ''),
    );
    await compareStarts(harness, 'readme_cpu_ms', builds, (build, name) =>
      measureProgram(PROGRAM, findNodeLibrary(build), join(harness.directory, name), 'readme'),
    );
    const cluster = await harness.startCluster('put', { nodes: 1 });
    const endpoint = await cluster.leaderEndpoint();
    await compareStarts(harness, 'put_cpu_ms', builds, (build) =>
      measureProgram(findCommand(build), 'put', 'greeting', 'hello', '--endpoints', endpoint),
    );
    await cluster.close();
    for (const mode of ['idle', 'worker']) await compareIdle(harness, builds, mode);
    return true;
  },
);

async function compareStarts(
  harness: Harness,
  figure: string,
  builds: readonly string[],
  measure: (build: string, name: string) => Promise<number>,
): Promise<void> {
  let serial = 0;
  await runInRotation(builds, WARM_UP_STARTS, (it) => measure(it, `${figure}-warm-up-${serial++}`));
  await compare(harness, figure, builds, measure);
}

/** Runs Node.js to its end, and returns the CPU time of it and its children in milliseconds. */
async function measureProgram(...args: readonly string[]): Promise<number> {
  const run = promisify(execFile)('bash', ['-c', TIMED, 'bash', process.execPath, ...args]);
  const { stdout } = await run.catch((error: Error) => {
    throw new BenchError(error.message);
  });
  const times = [...stdout.matchAll(/(\d+)m([\d.]+)s/g)].slice(2);
  return 1000 * times.reduce((sum, [, minutes, s]) => sum + 60 * Number(minutes) + Number(s), 0);
}

/** Samples one idle application of each build, and its node. All of them run at the same time. */
async function compareIdle(
  harness: Harness,
  builds: readonly string[],
  mode: string,
): Promise<void> {
  const { rounds, seconds } = harness.options;
  const hosts = builds.map((build, i): ChildProcess => {
    const data = join(harness.directory, `${mode}-${i}`);
    const host = fork(PROGRAM, [findNodeLibrary(build), data, mode]);
    harness.use({ close: () => stopHost(host) });
    return host;
  });
  await Promise.all(hosts.map(receive));
  await sleep(1000 * seconds * WARM_UP_IDLE_SAMPLES);
  const pids = hosts.map(({ pid }) => listProcesses(pid));
  const readings = [pids.map((it) => it.map(readCpuMicros))];
  for (let round = 0; round < rounds; round += 1) {
    await sleep(1000 * seconds);
    readings.push(pids.map((it) => it.map(readCpuMicros)));
  }
  await Promise.all(hosts.map(stopHost));
  for (const [position, name] of ['application', 'node'].entries()) {
    const sides = builds.map((_, i) => {
      const totals = readings.map((reading) => reading[i]?.[position] ?? Number.NaN);
      return totals.slice(1).map((total, round) => (total - (totals[round] as number)) / seconds);
    });
    await compare(harness, `${mode}_${name}_us_per_s`, sides, (it) => it.shift() as number);
  }
}
