import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const THIS_BUILD = fileURLToPath(new URL('../../../..', import.meta.url));

export type CommandOptions = {
  readonly secret?: string;
  readonly cwd?: string;
  /** The directory of the build whose command runs. */
  readonly build?: string;
};

export function findCommand(build: string): string {
  return `${build}/dist/lib/cli/main.js`;
}

/** Runs `raftmq` without blocking the load of this process, and returns its output. */
export async function raftmq(
  line: string,
  { secret, cwd, build = THIS_BUILD }: CommandOptions = {},
): Promise<string> {
  const args = [findCommand(build), ...line.split(' ')];
  const env = { ...process.env, RAFTMQ_SECRET: secret };
  return (await promisify(execFile)(process.execPath, args, { cwd, env })).stdout.trim();
}
