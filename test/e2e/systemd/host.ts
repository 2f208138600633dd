import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync } from 'node:fs';
import { basename, join } from 'node:path';
import { withTimeout } from '../../support/wait.ts';
import { LOGIN, readSetting } from './recipe.ts';

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

type Process = { readonly child: ChildProcess; readonly exited: Promise<unknown>; output: string };

export function shell(script: string, cwd = '.'): void {
  execFileSync('sh', ['-ec', script], { cwd, env: { PATH }, stdio: 'inherit' });
}

/** Creates the bridge between the hosts. The process must have private network and mount namespaces. */
export function createNetwork(): void {
  shell(`mount -n -t tmpfs tmpfs /run; ip link set lo up
    ip link add hosts address 02:00:00:00:00:fe type bridge
    ip addr add 10.0.0.254/24 dev hosts; ip link set hosts up`);
}

/**
 * A host with its own address, /etc and /var/lib, on which commands run with their paths as printed.
 * It stands in for systemd, but only runs the commands of a unit. It never restarts a service, so
 * that every failure is noticed.
 */
export class Host {
  readonly id: number;
  /** Holds `etc`, `lib` for /var/lib, and `home`, which is the working directory of root. */
  readonly path: string;
  readonly #name: string;
  readonly #services = new Map<string, Process>();

  constructor(root: string, id: number, diskBytes: number) {
    this.id = id;
    this.path = mkdtempSync(join(root, `host${id}-`));
    const name = basename(this.path);
    this.#name = name;
    shell(
      `mkdir -p etc/systemd/system lib; mkdir -m 700 home; mkdir -m 1777 tmp
      echo root:x:0:0::/root:/bin/sh > etc/passwd; echo root:x:0: > etc/group
      mount -t tmpfs -o size=${diskBytes},mode=755 tmpfs lib
      ip netns add ${name}
      ip link add ${name} type veth peer name eth0 address 02:00:00:00:00:0${id} netns ${name}
      ip link set ${name} master hosts up
      ip -n ${name} addr add 10.0.0.${id}/24 dev eth0
      ip -n ${name} link set eth0 up; ip -n ${name} link set lo up`,
      this.path,
    );
  }

  get log(): string {
    return [...this.#services.values()].map(({ output }) => output).join('');
  }

  mountBackupVolume(): void {
    shell(
      'mkdir -p lib/raftmq-backups; mount -t tmpfs -o mode=755 tmpfs lib/raftmq-backups',
      this.path,
    );
  }

  /** Limits the rate at which the host receives, such as `8mbit`. */
  throttle(rate: string): void {
    shell(`tc qdisc replace dev ${this.#name} root tbf rate ${rate} burst 64kb latency 5s`);
  }

  /** Runs a script in one shell, without loading the secret, and returns its output. */
  runScript(script: string): Promise<string> {
    return this.#finish(this.#spawn(script), 'a script');
  }

  /** Runs a code block as root with the secret, and returns its output. It rejects if a command fails. */
  async run(block: string, id = this.id): Promise<string> {
    let output = '';
    for (const command of block.split(/\n| && /)) {
      const [program, ...args] = command.replaceAll('$ID', `${id}`).split(' ');
      if (program === 'systemctl') await this.#systemctl(args);
      else output += await this.#finish(this.#spawn(`ID=${id}; ${LOGIN}; ${command}`), command);
    }
    return output;
  }

  /** Waits until a service exits by itself, and returns its exit code and output. */
  async waitForExit(unit: string): Promise<{ readonly code: unknown; readonly output: string }> {
    const service = this.#services.get(unit) ?? assert.fail(`${unit} was not started`);
    const code = await withTimeout(service.exited, `${unit} did not exit`);
    this.#services.delete(unit);
    return { code, output: service.output };
  }

  async crash(): Promise<void> {
    for (const { child, exited } of this.#services.values()) {
      child.kill('SIGKILL');
      await exited;
    }
    this.#services.clear();
  }

  async destroy(): Promise<void> {
    await this.crash();
    shell(`ip link delete ${this.#name}`);
  }

  async #systemctl([verb = '', ...args]: readonly string[]): Promise<void> {
    const action = args.includes('--now') ? `${verb} --now` : verb;
    const stops = ['stop', 'restart', 'disable --now'].includes(action);
    const starts = ['start', 'restart', 'enable --now'].includes(action);
    assert(stops || starts, `this test does not support systemctl ${action}`);
    for (const unit of args.filter((arg) => arg !== '--now')) {
      const name = unit.includes('.') ? unit : `${unit.replace(/@.*/, '@')}.service`;
      const file = join(this.path, 'etc/systemd/system', name);
      assert(existsSync(file), `${name} is not installed`);
      if (stops) await this.#stop(unit);
      if (starts && name.endsWith('.service')) await this.#start(unit, file);
    }
  }

  async #stop(unit: string): Promise<void> {
    const service = this.#services.get(unit);
    if (!service) return;
    service.child.kill('SIGTERM');
    await this.#finish(service, unit);
    this.#services.delete(unit);
  }

  async #start(unit: string, file: string): Promise<void> {
    const read = (name: string): readonly string[] =>
      readSetting(file, name, unit.split('@')[1] ?? '');
    const environment = read('EnvironmentFile').map((value) => {
      assert(value.startsWith('-'), `this test does not support EnvironmentFile=${value}`);
      return `if [ -e ${value.slice(1)} ]; then set -a; . ${value.slice(1)}; fi; `;
    });
    for (const setting of ['ExecStartPre', 'ExecStart', 'ExecStartPost']) {
      for (const command of read(setting)) {
        const started = this.#spawn(`cd /; ${environment.join('')}exec ${command}`);
        const isDaemon = setting === 'ExecStart' && !read('Type').includes('oneshot');
        if (isDaemon) this.#services.set(unit, started);
        else await this.#finish(started, `${setting} of ${unit}`);
      }
    }
  }

  async #finish(running: Process, description: string): Promise<string> {
    const what = `${description} on host ${this.id}`;
    const code = await withTimeout(running.exited, `${what} did not end`, 150_000);
    assert(code === 0, `${what} ended with ${code}:\n${running.output}`);
    return running.output;
  }

  #spawn(command: string): Process {
    // The sources stay relative, because one of these mounts may hide the temporary directory.
    const mounts = ['../software /usr/local', 'lib /var/lib', 'etc /etc', 'tmp /tmp', 'home /root'];
    const setup = mounts.map((paths) => `mount --no-canonicalize --rbind ${paths}`);
    const script = [...setup, 'cd /root', command].join('\n');
    const args = [`--net=/run/netns/${this.#name}`, 'unshare', '--mount', 'sh', '-ec', script];
    const child = spawn('nsenter', args, {
      cwd: this.path,
      env: { PATH },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const exited = once(child, 'close').then(([code, signal]) => code ?? signal);
    const running: Process = { child, exited, output: '' };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => {
        running.output += text;
      });
    }
    return running;
  }
}
