import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, openSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Container, NAMESPACE, resolveContainer } from '../../kubernetes/manifest.ts';
import type { ControlPlane } from './control-plane.ts';

export const GATEWAY = '10.2.0.1';
const POLL_MS = 700;
const RESTART_DELAY_MS = 3000;

export type PodObject = {
  readonly metadata: { readonly name: string; readonly uid: string; deletionTimestamp?: string };
  readonly spec: {
    readonly nodeName?: string;
    readonly restartPolicy: string;
    readonly containers: readonly [Container & { readonly workingDir?: string }];
    readonly volumes: readonly { readonly persistentVolumeClaim?: { claimName: string } }[];
  };
};

/** Calls the API server through `kubectl proxy`. A body is a merge patch, or the options of a deletion. */
export async function callApi<T>(path: string, method = 'GET', body?: object): Promise<T> {
  const url = `http://127.0.0.1:8001/api/v1/namespaces/${NAMESPACE}/${path}`;
  const headers = { 'content-type': `application/${method === 'PATCH' ? 'merge-patch+' : ''}json` };
  const response = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null });
  return (await response.json()) as T;
}

/** Runs the container of a pod as a process with its own network and volume, and reports its status. */
export class StandInPod {
  isDeleted = false;
  readonly #cluster: ControlPlane;
  readonly #pod: PodObject;
  readonly #address: string;
  /** The script that runs a command in the pod. */
  readonly #script: string;
  #restartCount = 0;

  constructor(cluster: ControlPlane, pod: PodObject, address: string) {
    this.#cluster = cluster;
    this.#pod = pod;
    this.#address = address;
    this.#script = `pod-${pod.metadata.name}.sh`;
  }

  async run(): Promise<void> {
    const { metadata, spec } = this.#pod;
    const child = await this.#supervise(await this.#prepare());
    const [{ lifecycle }] = spec.containers;
    if (lifecycle && child.exitCode === null) {
      await once(this.#spawn(lifecycle.preStop.exec.command), 'exit');
    }
    if (child.kill()) await once(child, 'exit');
    rmSync(join(this.#cluster.directory, this.#script));
    await this.#report('Succeeded', false);
    const options = { gracePeriodSeconds: 0, preconditions: { uid: metadata.uid } };
    await callApi(`pods/${metadata.name}`, 'DELETE', options);
  }

  /** Creates the network and the script, and returns the container's command. */
  async #prepare(): Promise<readonly string[]> {
    const [{ metadata, spec }, ip] = [this.#pod, this.#address];
    const [container] = spec.containers;
    const enter = `nsenter --net=/run/netns/${ip}`;
    await this.#cluster.run(`ip netns add ${ip}; ip link add p${ip} type veth peer name eth0 netns ${ip}
      ip link set p${ip} master pods up
      ${enter} sh -ec 'ip link set lo up; ip address add ${ip}/24 dev eth0; ip link set eth0 up
        ip route add default via ${GATEWAY}'`);
    const { data } = await callApi<{ data: { secret: string } }>('secrets/raftmq');
    const { env, command } = resolveContainer(container, metadata.name, atob(data.secret));
    const [claim] = spec.volumes.flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []);
    const bound = await callApi<{ spec: { volumeName: string } }>(
      `persistentvolumeclaims/${claim}`,
    );
    const [{ mountPath }] = container.volumeMounts;
    mkdirSync(mountPath, { recursive: true });
    const variables = Object.entries(env).map(([name, value]) => `'${name}=${value}'`);
    const mount = `mount --bind /mnt/${bound.spec.volumeName} ${mountPath}`;
    this.#cluster.write(
      this.#script,
      `exec env -i PATH=${this.#cluster.directory}:/usr/bin:/bin ${variables.join(' ')} ${enter} \
        unshare -m sh -ec '${mount}; cd ${container.workingDir ?? '/'}; exec "$@"' sh "$@"`,
    );
    return command;
  }

  /** Restarts and probes the container until the pod is deleted. Returns its last process. */
  async #supervise(command: readonly string[]): Promise<ChildProcess> {
    let child = this.#spawn(command);
    for (let reported = ''; !this.isDeleted; await sleep(POLL_MS)) {
      if (child.exitCode !== null && this.#pod.spec.restartPolicy !== 'Never') {
        this.#restartCount += 1;
        await sleep(RESTART_DELAY_MS);
        child = this.#spawn(command);
      }
      const code = this.#pod.spec.restartPolicy === 'Never' ? child.exitCode : null;
      const phase = code === null ? 'Running' : code === 0 ? 'Succeeded' : 'Failed';
      const isReady = code === null && (await this.#probe());
      const status = `${phase} ${isReady} ${this.#restartCount}`;
      if (status !== reported) await this.#report(phase, isReady);
      reported = status;
    }
    return child;
  }

  async #probe(): Promise<boolean> {
    const [{ readinessProbe, ports }] = this.#pod.spec.containers;
    if (!readinessProbe) return true;
    const { port, path } = readinessProbe.httpGet;
    const url = `http://${this.#address}:${ports.find(({ name }) => name === port)?.containerPort}${path}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(2000) }).catch(() => null);
    await response?.body?.cancel();
    return response?.ok ?? false;
  }

  async #report(phase: string, ready: boolean): Promise<void> {
    const { metadata, spec } = this.#pod;
    const [{ name, image }] = spec.containers;
    const lastTransitionTime = new Date().toISOString();
    const status = {
      phase,
      podIPs: [{ ip: this.#address }],
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime }],
      containerStatuses: [{ name, image, imageID: '', ready, restartCount: this.#restartCount }],
    };
    await callApi(`pods/${metadata.name}/status`, 'PATCH', {
      metadata: { uid: metadata.uid },
      status,
    });
  }

  #spawn(command: readonly string[]): ChildProcess {
    const cwd = this.#cluster.directory;
    const log = openSync(join(cwd, `pod-${this.#pod.metadata.name}.log`), 'a');
    return spawn('sh', [this.#script, ...command], { cwd, stdio: ['ignore', log, log] });
  }
}
