import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { extractCommit, LAST_RELEASE, RELEASES } from '../previous-release/releases.ts';

export type Step = {
  readonly name: string;
  readonly command: string;
  /** The command finds the files of this commit in the directory `$RELEASE`. */
  readonly commit?: string;
};

export function listSteps(seed: number): readonly Step[] {
  const commit = RELEASES[LAST_RELEASE];
  // The release is built with its own tools, and runs with its own dependencies.
  const upgrade = 'npm ci --prefix "$RELEASE" && npm run -s upgrade -- --from "$RELEASE"';
  return [
    { name: 'ci', command: 'bash .ci/run' },
    { name: 'long', command: 'npm run -s check -- long' },
    { name: 'package', command: 'npm run -s check -- package' },
    { name: 'upgrade', command: upgrade, commit },
    { name: 'machine', command: `${upgrade} --machine`, commit },
    { name: 'release', command: 'npm run -s check -- release' },
    { name: 'calls', command: 'npm run -s check -- calls' },
    { name: 'seeds', command: `npm run -s simulate -- --seed ${seed} --seeds 300` },
    { name: 'space', command: `npm run -s check -- space --seed ${seed} --seeds 100` },
    { name: 'guest', command: 'npm run -s check -- guest' },
    { name: 'mutants', command: 'npm run -s check -- mutants' },
    { name: 'soak', command: `npm run -s soak -- --minutes 30 --seed ${seed}` },
  ];
}

/** Returns the steps whose names start with one of `prefixes`, or null if one of those fits none. */
export function selectSteps(steps: readonly Step[], prefixes: readonly string[]): Step[] | null {
  if (!prefixes.every((prefix) => steps.some(({ name }) => name.startsWith(prefix)))) return null;
  return steps.filter(({ name }) => prefixes.some((prefix) => name.startsWith(prefix)));
}

async function runStep({ command, commit }: Step): Promise<void> {
  const env = { ...process.env, ...(commit && { RELEASE: extractCommit(commit) }) };
  const [code, signal] = await once(spawn(command, { shell: true, env, stdio: 'inherit' }), 'exit');
  if (code !== 0) throw new Error(`it exited with ${code ?? signal}`);
}

/** Runs every step, even after a failure, and prints a summary. Returns true if all have passed. */
export async function runSteps(
  steps: readonly Step[],
  print: (line: string) => void,
): Promise<boolean> {
  const results: string[] = [];
  let hasPassed = true;
  for (const step of steps) {
    print(`── ${step.name}: ${step.command}`);
    try {
      await runStep(step);
      results.push(`passed ${step.name}`);
    } catch (error) {
      hasPassed = false;
      results.push(`FAILED ${step.name} (${step.command}): ${(error as Error).message}`);
    }
  }
  print(['── summary', ...results].join('\n'));
  return hasPassed;
}
