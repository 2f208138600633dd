import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Container, NAMESPACE, readStatefulSet, resolveContainer } from './manifest.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
/** Here a pod counts as ready until it is deleted. */
const READY_NAME = `raftmq-ready.${NAMESPACE}.svc`;
const RESTART_DELAY_MS = 2000;

type Pod = {
  /** The last part of the pod's IP address, which also names its network namespace. */
  readonly host: number;
  child: ChildProcess | null;
  /** Resolves once the pod was deleted and its process has exited. */
  finished: Promise<void>;
  /** The content of the Secret at the container's start, which its later commands see too. */
  secret: string;
  isDeleted: boolean;
  restarts: number;
  log: string;
};

function shell(script: string): void {
  execFileSync('sh', ['-ec', script], { stdio: 'inherit' });
}

/**
 * Stands in for the kubelet and cluster DNS. Each pod has its own network namespace on a bridge and
 * its own volume, and restarts whenever it exits. The process must run in private network and mount
 * namespaces, because this class changes the network and mounts over /etc/hosts, /run and /var/lib.
 */
export class Pods {
  /** The content of the Secret, which a container reads when it starts. */
  secret = '';
  readonly #statefulSet = readStatefulSet();
  readonly #pods = new Map<number, Pod>();
  readonly #networks = new Set<number>();
  readonly #root: string;
  readonly #isIpv6: boolean;
  readonly #env: Record<string, string>;
  #lastHost = 1;

  /** @param env variables for every container, in addition to those of its manifest. */
  constructor(root: string, isIpv6: boolean, env: Readonly<Record<string, string>>) {
    this.#root = root;
    this.#isIpv6 = isIpv6;
    this.#env = { ...env };
    const script = `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`;
    writeFileSync(join(root, 'raftmq'), script, { mode: 0o755 });
    this.updateDns();
    shell(`mount --bind '${root}/hosts' /etc/hosts
      mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /var/lib
      ip link set lo up; ip link add pods address 02:00:00:00:00:01 type bridge
      ip addr add ${this.#cidr(1)} dev pods; ip link set pods up`);
  }

  get ordinals(): readonly number[] {
    return [...this.#pods.keys()].sort((a, b) => a - b);
  }

  get(ordinal: number): Pod {
    return this.#pods.get(ordinal) as Pod;
  }

  hostName(ordinal: number): string {
    const { name, serviceName } = this.#statefulSet;
    return `${name}-${ordinal}.${serviceName}.${NAMESPACE}.svc`;
  }

  /** Returns `ADDRESS:PORT` for a named port of a pod. */
  authority(ordinal: number, portName: string): string {
    const address = this.#address(this.get(ordinal).host);
    const port = this.#statefulSet.container.ports.find(({ name }) => name === portName);
    return `${this.#isIpv6 ? `[${address}]` : address}:${port?.containerPort}`;
  }

  /** Creates a pod, by default with a new address. Its name resolves after `updateDns`. */
  create(ordinal: number, host = ++this.#lastHost): void {
    const finished = Promise.resolve();
    const pod: Pod = {
      host,
      child: null,
      finished,
      secret: '',
      isDeleted: false,
      restarts: 0,
      log: '',
    };
    this.#pods.set(ordinal, pod);
    pod.finished = this.#supervise(ordinal, pod);
  }

  async delete(ordinal: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const pod = this.get(ordinal);
    pod.isDeleted = true;
    // The kubelet runs the hook only for a running container, and ignores its result.
    if (signal === 'SIGTERM' && pod.child?.exitCode === null) {
      const hook = this.exec(ordinal, this.#statefulSet.container.lifecycle.preStop.exec.command);
      await Promise.race([hook, pod.finished]);
    }
    pod.child?.kill(signal);
    await pod.finished;
    this.#pods.delete(ordinal);
  }

  volumePath(podName: string): string {
    return join(this.#root, 'volumes', podName);
  }

  deleteVolume(ordinal: number): void {
    rmSync(this.volumePath(this.#podName(ordinal)), { recursive: true });
  }

  /** Sets a variable for containers that start later, like a changed manifest. */
  setVariable(name: string, value: string): void {
    this.#env[name] = value;
  }

  /** @param stale A pod that keeps seeing the previous addresses, as if it had cached them. */
  updateDns(stale?: number): void {
    const lines = [...this.#pods].map(([ordinal, { host, isDeleted }]) => {
      return `${this.#address(host)} ${this.hostName(ordinal)} ${isDeleted ? '' : READY_NAME}\n`;
    });
    const current = this.ordinals.filter((ordinal) => ordinal !== stale);
    for (const name of ['hosts', ...current.map((ordinal) => this.#podName(ordinal))]) {
      writeFileSync(join(this.#root, name), `127.0.0.1 localhost\n${lines.join('')}`);
    }
  }

  /** Limits the rate at which a pod receives, such as `8mbit`. */
  throttle(ordinal: number, rate: string): void {
    const device = `pod${this.get(ordinal).host}`;
    shell(`tc qdisc replace dev ${device} root tbf rate ${rate} burst 64kb latency 100ms`);
  }

  async probe(ordinal: number, kind: 'livenessProbe' | 'readinessProbe'): Promise<boolean> {
    const { path, port } = this.#statefulSet.container[kind].httpGet;
    const url = `http://${this.authority(ordinal, port)}${path}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(2000) }).catch(() => null);
    await response?.body?.cancel();
    return response?.ok ?? false;
  }

  /** Runs a command in a pod, like `kubectl exec`. */
  exec(ordinal: number, command: readonly string[]) {
    const container = { ...this.#statefulSet.container, command };
    return collect(this.#spawn(container, this.#podName(ordinal), this.get(ordinal)));
  }

  /** Runs a container once, in a pod of its own. */
  runJob(container: Container, podName: string, input?: Buffer) {
    // An earlier job with this name has left the addresses of its time.
    rmSync(join(this.#root, podName), { force: true });
    const child = this.#spawn(container, podName, { host: ++this.#lastHost, secret: this.secret });
    child.stdin?.end(input);
    return collect(child);
  }

  async #supervise(ordinal: number, pod: Pod): Promise<void> {
    while (!pod.isDeleted) {
      pod.secret = this.secret;
      pod.child = this.#spawn(this.#statefulSet.container, this.#podName(ordinal), pod);
      await collect(pod.child, (text) => {
        pod.log += text;
      });
      if (pod.isDeleted) return;
      pod.restarts += 1;
      await sleep(RESTART_DELAY_MS);
    }
  }

  #spawn(
    container: Container,
    podName: string,
    { host, secret }: Pick<Pod, 'host' | 'secret'>,
  ): ChildProcess {
    this.#createNetwork(host);
    const { env, command } = resolveContainer(container, podName, secret);
    const [volume, { mountPath }] = [this.volumePath(podName), container.volumeMounts[0]];
    for (const path of [volume, mountPath]) mkdirSync(path, { recursive: true });
    const hosts = join(this.#root, podName);
    if (!existsSync(hosts)) copyFileSync(join(this.#root, 'hosts'), hosts);
    const mount = `mount --bind '${volume}' '${mountPath}' && mount --bind '${hosts}' /etc/hosts && exec "$@"`;
    const argv = [`--net=/run/netns/${host}`, 'unshare', '-m', 'sh', '-c', mount, 'sh', ...command];
    const PATH = `${this.#root}:${process.env['PATH']}`;
    return spawn('nsenter', argv, { cwd: '/', env: { PATH, ...env, ...this.#env } });
  }

  #createNetwork(host: number): void {
    if (this.#networks.has(host)) return;
    this.#networks.add(host);
    const ip = `nsenter --net=/run/netns/${host} ip`;
    shell(`ip netns add ${host}
      ip link add pod${host} type veth peer name eth0 netns ${host}
      ip link set pod${host} master pods up
      ${ip} link set lo up; ${ip} addr add ${this.#cidr(host)} dev eth0; ${ip} link set eth0 up`);
  }

  #podName(ordinal: number): string {
    return `${this.#statefulSet.name}-${ordinal}`;
  }

  #address(host: number): string {
    return this.#isIpv6 ? `fd00::${host}` : `10.9.0.${host}`;
  }

  #cidr(host: number): string {
    return `${this.#address(host)}/${this.#isIpv6 ? '64 nodad' : '24'}`;
  }
}

/** Waits for a process to exit, and returns its exit code and output. */
async function collect(child: ChildProcess, onOutput?: (text: string) => void) {
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output += text;
      onOutput?.(text);
    });
  }
  const [code] = await once(child, 'close');
  return { code: code as number | null, output };
}
