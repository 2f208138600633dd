/** Runs the steps under Kubernetes. ../run.ts starts this script in a network namespace of its own. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { NAMESPACE } from '../../kubernetes/manifest.ts';
import { Guest } from '../guest.ts';
import type { RunOptions } from '../run.ts';
import { ControlPlane, NETWORK } from './control-plane.ts';
import { editStatefulSet } from './manual.ts';
import { checkPlacement } from './placement.ts';
import { startStandIn } from './stand-in.ts';
import { type Context, KUBERNETES_STEPS } from './steps.ts';
import { type EnlargeVolume, STORAGE_CLASS } from './storage.ts';
import { enlargeVolume, joinCluster, loadImages } from './worker.ts';

const VERSIONS =
  'echo "$(kubelet --version), containerd $(containerd --version | cut -d " " -f 3)"';
const DESCRIBE = `set +e; kubectl get pods,pvc -o wide; kubectl events | tail -n 30
  kubectl logs -l app.kubernetes.io/name=raftmq --prefix --tail 15; tail -n 15 pod-*.log; true`;
/**
 * Under emulation, a pod that starts delays the heartbeats and the probes of the others. Code that V8
 * generates would have to be translated again after each change.
 */
const EMULATION_VARIABLES = [
  '- { name: RAFTMQ_RAFT__ELECTION, value: "6000,12000" }',
  '- { name: RAFTMQ_RAFT__HEARTBEAT, value: "1000" }',
  '- { name: NODE_OPTIONS, value: --jitless }',
];
/** Four orders a second are more than three emulated nodes can serve on two cores. */
const PAUSES_MS = { native: 250, emulated: 5000 };

async function startControlPlane({ directory, kubernetes }: RunOptions): Promise<ControlPlane> {
  const cluster = new ControlPlane(join(directory, 'control-plane'), kubernetes as string);
  await cluster.start();
  await cluster.create([STORAGE_CLASS]);
  await cluster.run(`kubectl create namespace ${NAMESPACE}
    kubectl label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=restricted`);
  cpSync('deploy/kubernetes', join(cluster.directory, 'deploy/kubernetes'), { recursive: true });
  return cluster;
}

async function relaxTiming(cluster: ControlPlane): Promise<void> {
  const variables = ['env:', ...EMULATION_VARIABLES].join(`\\n${' '.repeat(12)}`);
  await cluster.run(editStatefulSet('env:', variables));
  for (const name of ['periodSeconds', 'timeoutSeconds']) {
    await cluster.run(editStatefulSet(`${name}: .*`, `${name}: 20`));
  }
}

async function startGuest(
  { directory, usesKvm }: RunOptions,
  cluster: ControlPlane,
): Promise<EnlargeVolume> {
  if (!usesKvm) await relaxTiming(cluster);
  const guest = new Guest(directory, {
    usesKvm,
    tap: NETWORK.tap,
    memoryMiB: 3072,
    clockOffsetMs: 0,
  });
  await guest.boot();
  console.log('containerd imports the image');
  await loadImages(guest);
  console.log(`the guest joins the cluster with ${await guest.run(VERSIONS)}`);
  await joinCluster(guest, cluster);
  return (name, sizeGiB) => enlargeVolume(guest, name, sizeGiB);
}

async function runSteps(options: RunOptions, cluster: ControlPlane): Promise<void> {
  console.log('the scheduler places the nodes on three hosts, also after a restore');
  await checkPlacement(cluster);
  const worker = options.usesStandIn ? startStandIn(cluster) : startGuest(options, cluster);
  const pauseMs = options.usesStandIn || options.usesKvm ? PAUSES_MS.native : PAUSES_MS.emulated;
  const context: Context = { cluster, enlargeVolume: await worker, pauseMs };
  for (const [title, step] of Object.entries(KUBERNETES_STEPS)) {
    console.log(title);
    console.log(`  ${await step(context)}`);
  }
}

assert.deepEqual(networkInterfaces(), {}, 'this script needs its own namespaces; run ../main.ts');
const options: RunOptions = JSON.parse(process.argv[2] as string);
const cluster = await startControlPlane(options);
try {
  await runSteps(options, cluster);
  process.exit(0);
} catch (error) {
  console.error(await cluster.run(DESCRIBE), '\n', error);
  process.exit(1);
}
