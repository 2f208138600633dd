import assert from 'node:assert/strict';
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { withTimeout } from '../../support/wait.ts';

/** The address of node 1 in deploy/systemd/raftmq.json. The guest has it on its loopback interface. */
export const ADDRESS = '10.0.0.1';
export const HOST_NAME = 'db1';
/** A timeout that only a hang exceeds, even under software emulation on a busy host. */
export const GUEST_TIMEOUT_MS = 600_000;

const QEMU = 'qemu-system-x86_64';
const COMMON_OPTIONS = '-nodefaults -display none -no-reboot -kernel vmlinuz'.split(' ');
const KVM_OPTIONS = '-accel kvm -cpu host'.split(' ');
/** Programs use the vector instructions of newer models, which are slow to emulate. */
const EMULATION_OPTIONS = '-accel tcg,tb-size=1024 -cpu Westmere'.split(' ');
/**
 * The data disk is a qcow2 file, whose tables qemu keeps in memory until the guest flushes them. A
 * power cut therefore loses unflushed new blocks as well as the guest's page cache.
 */
const MACHINE_OPTIONS = `-smp 2 -initrd initrd.img -serial file:console.log
  -drive file=root.img,format=raw,if=virtio,cache=unsafe -drive file=data.qcow2,if=virtio
  -device virtio-rng-pci -device virtio-serial-pci
  -chardev stdio,id=agent,signal=off -device virtserialport,chardev=agent,name=agent`.split(/\s+/);
const KERNEL_OPTIONS =
  'root=/dev/vda rw console=ttyS0 quiet panic=-1 systemd.getty_auto=0 net.ifnames=0';

/** The agent reads one script in base64 per line from a serial port, and replies with its output. */
export const AGENT_FILES = {
  'etc/agent.sh': `until [ -e /dev/virtio-ports/agent ]; do sleep 1; done
    exec <> /dev/virtio-ports/agent >&0
    echo @exit 0
    while read -r script; do
      bash -e -o pipefail -c "$(base64 -d <<< "$script")" < /dev/null 2>&1 | cat
      printf '\\n@exit %s\\n' "$PIPESTATUS"
    done`,
  'etc/systemd/system/agent.service': `[Unit]
    Before=network-online.target
    [Service]
    User=root
    WorkingDirectory=~
    IgnoreSIGPIPE=no
    ExecStartPre=ip address add ${ADDRESS}/32 dev lo
    ExecStart=bash /etc/agent.sh
    [Install]
    WantedBy=multi-user.target`,
};

type Result = { readonly code: number; readonly output: string };

type Options = {
  /** KVM is never tried unasked, because it hangs in some virtual machines that offer it. */
  readonly usesKvm: boolean;
  /** A tap device of the host. Without one, the guest has no network card. */
  readonly tap?: string;
  readonly memoryMiB: number;
  /** How far the guest's clock is ahead of the host's. */
  readonly clockOffsetMs: number;
};

type Boot = {
  readonly qemu: ChildProcessByStdio<Writable, Readable, null>;
  readonly lines: AsyncIterator<string>;
  readonly closed: Promise<unknown>;
};

/** A virtual machine that runs one script at a time as root. */
export class Guest {
  readonly #directory: string;
  readonly #options: Options;
  #boot: Boot | undefined;

  constructor(directory: string, options: Options) {
    this.#directory = directory;
    this.#options = options;
  }

  get #running(): Boot {
    return this.#boot ?? assert.fail('the guest is not running');
  }

  async boot(): Promise<void> {
    const { usesKvm, tap, memoryMiB, clockOffsetMs } = this.#options;
    const nic = tap ? `tap,ifname=${tap},script=no,downscript=no,model=virtio-net-pci` : 'none';
    const time = new Date(Date.now() + clockOffsetMs).toISOString().slice(0, 19);
    const args = [
      ...(usesKvm ? KVM_OPTIONS : EMULATION_OPTIONS),
      ...COMMON_OPTIONS,
      ...MACHINE_OPTIONS,
      ...['-m', `${memoryMiB}`, '-nic', nic, '-rtc', `base=${time}`, '-append', KERNEL_OPTIONS],
    ];
    const qemu = spawn(QEMU, args, { cwd: this.#directory, stdio: ['pipe', 'pipe', 'inherit'] });
    const lines = createInterface(qemu.stdout)[Symbol.asyncIterator]();
    this.#boot = { qemu, lines, closed: once(qemu, 'close') };
    await this.#readResult('the boot');
  }

  async reboot(): Promise<void> {
    this.#send('systemctl reboot');
    await withTimeout(this.#running.closed, 'the guest did not shut down', GUEST_TIMEOUT_MS);
    await this.boot();
  }

  /** Runs a bash script, and returns its output. It rejects if a command fails. */
  async run(script: string): Promise<string> {
    const { code, output } = await this.attempt(script);
    assert(code === 0, `this script exited with ${code}:\n${script}\nIts output is:\n${output}`);
    return output;
  }

  /** Runs a bash script that may fail. */
  attempt(script: string): Promise<Result> {
    this.#send(script);
    return this.#readResult(`"${script}"`);
  }

  /** Cuts the power once a script has printed `count` lines, and returns all that it has printed. */
  async cutPowerDuring(script: string, count: number): Promise<readonly string[]> {
    const { qemu, closed } = this.#running;
    this.#send(script);
    const lines: string[] = [];
    const code = await this.#readLines(`"${script}"`, (line) => {
      if (lines.push(line) === count) qemu.kill('SIGKILL');
    });
    assert(
      code === null && qemu.killed,
      `"${script}" ended early:\n${lines.slice(-20).join('\n')}`,
    );
    await closed;
    this.#boot = undefined;
    // The cut may have truncated the last line.
    return lines.slice(0, -1);
  }

  #send(script: string): void {
    this.#running.qemu.stdin.write(`${Buffer.from(script).toString('base64')}\n`);
  }

  async #readResult(description: string): Promise<Result> {
    const lines: string[] = [];
    const code = await this.#readLines(description, (line) => lines.push(line));
    if (code !== null) return { code, output: lines.join('\n').trim() };
    this.#boot = undefined;
    throw new Error(
      `qemu exited during ${description}; its console shows:\n${this.#readConsole()}`,
    );
  }

  /** Reads the output of a script. Returns its exit code, or null if qemu has exited. */
  async #readLines(description: string, onLine: (line: string) => void): Promise<number | null> {
    const { lines } = this.#running;
    const read = async (): Promise<number | null> => {
      for (let line = await lines.next(); !line.done; line = await lines.next()) {
        const [, code] = /^@exit (\d+)$/.exec(line.value) ?? [];
        if (code !== undefined) return Number(code);
        onLine(line.value);
      }
      return null;
    };
    try {
      return await withTimeout(read(), `${description} did not end`, GUEST_TIMEOUT_MS);
    } catch (error) {
      // The agent is still busy, so it cannot run another script.
      this.#boot = undefined;
      throw new Error(`${(error as Error).message}; the console shows:\n${this.#readConsole()}`);
    }
  }

  #readConsole(): string {
    const text = readFileSync(join(this.#directory, 'console.log'), 'utf8');
    return text.split('\n').slice(-30).join('\n');
  }
}
