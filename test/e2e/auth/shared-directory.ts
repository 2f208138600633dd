import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { exit } from '../support/cluster.ts';
import { raftmq } from './command.ts';
import { type Load, PATIENT_MS } from './steady-load.ts';

const PROGRAM = new URL('./application.js', import.meta.url);
const INSTANCES = 2;

type Application = Load & { kill(): Promise<void> };

/** A service whose processes share one embedded node, and the scripts and commands that use it. */
export class SharedDirectory {
  readonly #t: ExecutionContext;
  readonly #data: string;
  readonly #builds: readonly string[];
  /** The processes of the service, oldest first. */
  readonly #instances: Application[] = [];
  readonly #scripts: Application[] = [];
  #started = 0;

  /** @param builds the builds whose commands must work after every step. */
  constructor(t: ExecutionContext, builds: readonly string[]) {
    this.#t = t;
    this.#data = join(temporaryDirectory(t), 'data');
    this.#builds = builds;
  }

  /** Replaces the processes one at a time. Each new one starts before an old one ends. */
  async deploy(build: string, method: 'stop' | 'kill' = 'stop'): Promise<void> {
    for (let i = 0; i < INSTANCES; i += 1) {
      this.#instances.push(await this.#start(build, 'shared'));
      if (this.#instances.length <= INSTANCES) continue;
      const old = this.#instances.shift() as Application;
      await old.waitForProgress();
      await (method === 'stop' ? old.finish() : old.kill());
      await Promise.all([...this.#instances, ...this.#scripts].map((it) => it.waitForProgress()));
      await this.#runCommands();
    }
  }

  /** Starts a program that stays connected with `connect({ data })`. */
  async startScript(build: string): Promise<void> {
    this.#scripts.push(await this.#start(build, 'connect'));
  }

  /** Dials the node's port as another user could, and returns `accepted` or the error code. */
  async tryWithoutSecret(): Promise<string> {
    await using owner = connect({ data: this.#data, timeoutMs: PATIENT_MS });
    const endpoints = (await owner.members()).members.map(({ client }) => client);
    await using outsider = connect({ endpoints, timeoutMs: PATIENT_MS });
    return await outsider.get('any').then(
      () => 'accepted',
      ({ code }) => String(code),
    );
  }

  async finish(): Promise<void> {
    for (const application of [...this.#scripts, ...this.#instances]) await application.finish();
  }

  async #runCommands(): Promise<void> {
    for (const [i, build] of this.#builds.entries()) {
      const [value, flags] = [`step-${this.#started}-${i}`, `--data ${this.#data}`];
      await raftmq(`put command ${value} ${flags}`, { build });
      assert.match(await raftmq(`get command ${flags}`, { build }), new RegExp(value));
    }
  }

  async #start(build: string, mode: 'shared' | 'connect'): Promise<Application> {
    const name = `${mode}-${++this.#started}`;
    const child = fork(PROGRAM, [build, this.#data, name, mode], { silent: true });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (it) => (output += it));
    const kill = async (): Promise<void> => {
      child.kill('SIGKILL');
      await exit(child);
    };
    this.#t.teardown(kill);
    const exited = once(child, 'exit').then(() => []);
    const receive = async (): Promise<void> => {
      const message = await Promise.race([once(child, 'message'), exited]);
      assert.ok(message.length > 0, `the application ${name} of ${build} exited:\n${output}`);
    };
    const call = (method: keyof Load): Promise<void> => {
      // If the process has exited, `receive` reports that.
      child.send(method, () => {});
      return receive();
    };
    await receive();
    return {
      kill,
      waitForProgress: () => call('waitForProgress'),
      finish: () => call('finish').finally(kill),
    };
  }
}
