import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Runs a program on the host, and returns its output. A failure includes both of its outputs. */
export async function runProgram(
  [program = '', ...args]: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { ...options, maxBuffer: 1 << 26 })).stdout;
  } catch (error) {
    const { message, stdout } = error as Error & { stdout: string };
    throw new Error(`${message}${stdout}`);
  }
}
