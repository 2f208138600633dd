import { match } from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { eventually } from '../../support/wait.ts';

/** A limit that only a hang exceeds. */
const TIMEOUT_MS = 120_000;
const INSTALL_TIMEOUT_MS = 900_000;

/** A child process and its output. */
export class Child {
  stdout = '';
  /** Standard output and standard error, interleaved. */
  output = '';
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  readonly #hasOwnGroup: boolean;
  #isClosed = false;

  constructor(child: ChildProcessWithoutNullStreams, input: string, hasOwnGroup = false) {
    this.#process = child;
    this.#hasOwnGroup = hasOwnGroup;
    child.once('close', () => (this.#isClosed = true));
    this.#closed = once(child, 'close').catch((error: unknown) => (this.output += `${error}`));
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text;
      this.output += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.output += text));
    child.stdin.on('error', (error) => (this.output += `${error}\n`)).end(input);
  }

  get pid(): number {
    return this.#process.pid as number;
  }

  /** Waits for the exit and returns standard output. Throws unless the exit code is 0. */
  async succeeded(timeoutMs = TIMEOUT_MS): Promise<string> {
    await this.ended(timeoutMs);
    const { exitCode, signalCode, spawnargs } = this.#process;
    if (exitCode === 0) return this.stdout;
    throw new Error(`${spawnargs.join(' ')} exited with ${exitCode ?? signalCode}\n${this.output}`);
  }

  async printed(pattern: RegExp): Promise<void> {
    await eventually(() => match(this.output, pattern));
  }

  async stop(): Promise<void> {
    this.#kill('SIGTERM');
    await this.ended();
  }

  /** Waits until the process and those that share its output have exited, and kills it if it hangs. */
  async ended(timeoutMs = TIMEOUT_MS): Promise<void> {
    const timer = setTimeout(() => this.#kill('SIGKILL'), timeoutMs);
    await this.#closed;
    clearTimeout(timer);
  }

  #kill(signal: NodeJS.Signals): void {
    if (!this.#hasOwnGroup || this.#isClosed) return void this.#process.kill(signal);
    try {
      process.kill(-this.pid, signal);
    } catch {
      // The last process of the group has just exited.
    }
  }
}

export type RunOptions = {
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Starts a process group, as a shell does for a command. `stop` signals all its processes. */
  readonly hasOwnGroup?: boolean;
};

/** A user's npm project in a new directory. */
export class Project {
  readonly path: string;
  /** The installed raftmq package. */
  readonly packagePath: string;
  /** The Node.js binary that runs npm and all programs. */
  readonly node = process.execPath;
  /** The raftmq commands that were run. */
  readonly usedCommands = new Set<string>();
  readonly #children: Child[] = [];

  /** Throws if `path` exists, so that an install can never write into existing node_modules. */
  constructor(path: string) {
    this.path = path;
    this.packagePath = join(path, 'node_modules/raftmq');
    mkdirSync(path);
    writeFileSync(join(path, 'package.json'), '{ "private": true, "type": "module" }\n');
  }

  /** `--prefix` overrides the project that `npm run` names in the inherited environment. */
  async install(...args: readonly string[]): Promise<void> {
    const quiet = ['--no-audit', '--no-fund', '--loglevel=error'];
    const install = ['install', '--prefix', this.path, '--no-package-lock', ...quiet, ...args];
    await this.spawn('npm', install).succeeded(INSTALL_TIMEOUT_MS);
  }

  spawn(file: string, args: readonly string[], runOptions: RunOptions = {}): Child {
    const { input = '', env, hasOwnGroup = false } = runOptions;
    // The developer's own variables could direct the checks at a real cluster.
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(RAFTMQ_|DATA_DIR$)/i.test(name),
    );
    const PATH = `${dirname(this.node)}${delimiter}${process.env['PATH']}`;
    const options = { cwd: this.path, env: { ...Object.fromEntries(inherited), PATH, ...env } };
    const child = new Child(
      spawn(file, args, { ...options, detached: hasOwnGroup }),
      input,
      hasOwnGroup,
    );
    this.#children.push(child);
    return child;
  }

  /** Starts the binary through the link that npm created. Arguments are separated by spaces. */
  start(commandLine: string, options?: RunOptions): Child {
    const args = commandLine.split(' ');
    this.usedCommands.add(args[0] as string);
    return this.spawn(join(this.path, 'node_modules/.bin/raftmq'), args, options);
  }

  /** Runs the binary, asserts that it succeeds and that its output matches, and returns the output. */
  async raftmq(commandLine: string, expected: RegExp, options?: RunOptions): Promise<string> {
    const stdout = await this.start(commandLine, options).succeeded();
    match(stdout, expected, `raftmq ${commandLine} did not print ${expected}:\n${stdout}`);
    return stdout;
  }

  /** Stops every process that is still running. */
  async stopAll(): Promise<void> {
    await Promise.all(this.#children.splice(0).map((child) => child.stop()));
  }
}
