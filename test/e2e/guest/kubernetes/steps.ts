/** The life of a cluster, by the commands of the manual. */
import assert from 'node:assert/strict';
import { readStatefulSet } from '../../kubernetes/manifest.ts';
import { Application } from './application.ts';
import type { ControlPlane } from './control-plane.ts';
import { NEXT_IMAGE } from './images.ts';
import { editStatefulSet, MANUAL, NODE_PODS } from './manual.ts';
import type { EnlargeVolume } from './storage.ts';

export type Context = {
  readonly cluster: ControlPlane;
  readonly enlargeVolume: EnlargeVolume;
  /** The time between two orders of the application. */
  readonly pauseMs: number;
  application?: Application;
  /** The file, and the numbers of acknowledged orders before and after it was made. */
  backup?: { readonly file: string; readonly min: number; readonly max: number };
};

/** A step returns what it has measured. */
type Step = (context: Context) => Promise<string>;

const HEALTH = 'kubectl exec raftmq-0 -- raftmq health --json --timeout 120000';
/** A hook that waits in vain takes this long. */
const HOOK_TIMEOUT_MS = 120_000;
const LABELS = 'app.kubernetes.io/name=raftmq';

type Member = { readonly role: string; readonly state: string; readonly dataLimit: number };

async function readMembers(cluster: ControlPlane): Promise<readonly Member[]> {
  return JSON.parse(await cluster.run(HEALTH)).members;
}

async function untilHealthy(cluster: ControlPlane): Promise<void> {
  await cluster.until(`kubectl wait pod/raftmq-{0,1,2} --for condition=ready --timeout 1m
    test $(${HEALTH} | grep -o '"role":"voter","endpoint":"[^"]*","state":"healthy"' | wc -l) = 3`);
}

/** Runs a script while the application writes, and until all nodes are healthy again. */
function follow({ cluster, application }: Context, script: string): Promise<string> {
  assert(application);
  return application.during(() => cluster.run(script).then(() => untilHealthy(cluster)));
}

async function startApplication(context: Context, count = 0): Promise<Application> {
  const secret = await context.cluster.run(
    "kubectl get secret raftmq-write -o 'jsonpath={.data.secret}' | base64 -d",
  );
  context.application = new Application(secret, context.pauseMs, count);
  return context.application;
}

async function install(context: Context): Promise<string> {
  const { cluster } = context;
  await cluster.run(`${MANUAL.install}\n${MANUAL.deriveSecret}`);
  const restarts = await cluster.list(NODE_PODS, '.status.containerStatuses[0].restartCount');
  assert.deepEqual(restarts, ['0', '0', '0']);
  await assert.rejects(
    cluster.run('raftmq get a --endpoints tcp://raftmq-client.shop.svc:7201 --timeout 60000'),
    /RAFTMQ_SECRET/,
  );
  return await (await startApplication(context)).during(() => untilHealthy(cluster));
}

async function upgrade(context: Context): Promise<string> {
  const summary = await follow(
    context,
    `${editStatefulSet(readStatefulSet().container.image, NEXT_IMAGE)}
    kubectl apply -f deploy/kubernetes; kubectl rollout status statefulset/raftmq`,
  );
  const images = await context.cluster.list(NODE_PODS, '.spec.containers[0].image');
  assert.deepEqual(images, [NEXT_IMAGE, NEXT_IMAGE, NEXT_IMAGE]);
  return summary;
}

async function deleteLeader(context: Context): Promise<string> {
  const [{ leader }] = JSON.parse(await context.cluster.run(HEALTH)).members;
  return await follow(context, `kubectl delete pod raftmq-${leader - 1}`);
}

async function enlarge({ cluster, enlargeVolume, application }: Context): Promise<string> {
  assert(application);
  const [before, pods] = [
    await readMembers(cluster),
    await cluster.list(NODE_PODS, '.metadata.uid'),
  ];
  const summary = await application.during(async () => {
    await cluster.run(`${editStatefulSet('storage: 10Gi', 'storage: 20Gi')}; SIZE=20Gi
      ${MANUAL.enlarge}`);
    const claims = `pvc -l ${LABELS}`;
    const sizes = await cluster.list(claims, '.spec.resources.requests.storage');
    assert.deepEqual(sizes, ['20Gi', '20Gi', '20Gi']);
    for (const name of await cluster.list(claims, '.spec.volumeName')) {
      await enlargeVolume(name, 20);
    }
    await untilHealthy(cluster);
  });
  assert.deepEqual(await cluster.list(NODE_PODS, '.metadata.uid'), pods);
  for (const [i, { dataLimit }] of (await readMembers(cluster)).entries()) {
    assert(dataLimit > 1.5 * Number(before[i]?.dataLimit), `node ${i + 1} has ${dataLimit} bytes`);
  }
  return summary;
}

async function scaleToZero(context: Context): Promise<string> {
  const startedAt = performance.now();
  await context.cluster.run(`kubectl scale statefulset/raftmq --replicas 0
    kubectl wait ${NODE_PODS} --for delete --timeout 10m`);
  const tookMs = performance.now() - startedAt;
  assert(tookMs < HOOK_TIMEOUT_MS, `the pods stopped after ${tookMs} ms`);
  const summary = await follow(context, 'kubectl scale statefulset/raftmq --replicas 3');
  return `the pods stopped in ${Math.round(tookMs / 1000)} s; ${summary}`;
}

async function backUp(context: Context): Promise<string> {
  const { cluster, application } = context;
  assert(application);
  const min = application.count;
  await application.during(() => cluster.run(MANUAL.backUp));
  const max = application.count;
  return await application.during(async () => {
    const file = (await cluster.run(MANUAL.listBackups)).split('\n').at(-1) as string;
    context.backup = { file, min, max };
  });
}

/** The copy is made only afterwards, so it shows that the backups have outlasted the cluster. */
async function deleteCluster({ cluster, application, backup }: Context): Promise<string> {
  await application?.close();
  await cluster.run(`kubectl delete job raftmq-files; kubectl delete -f deploy/kubernetes
    kubectl delete pvc -l ${LABELS}; kubectl apply -f deploy/kubernetes/backup.yaml
    ${MANUAL.listBackups}`);
  assert.deepEqual(await cluster.list('pvc', '.metadata.name'), ['raftmq-backups']);
  const output = await cluster.run(`FILE=${backup?.file}\n${MANUAL.copyBackup}`);
  return output.split('\n').at(-1) as string;
}

async function restore(context: Context): Promise<string> {
  const { cluster, backup } = context;
  assert(backup);
  await cluster.run(`FILE=${backup.file}
    ${MANUAL.deleteData}
    ${editStatefulSet('RAFTMQ_CLUSTER, value: raftmq', 'RAFTMQ_CLUSTER, value: restored')}
    ${MANUAL.placePods}
    ${MANUAL.sendBackup}
    ${MANUAL.startNodes}`);
  const application = await startApplication(context);
  const { keys, jobs } = await application.read();
  const range = `the backup must have ${backup.min} to ${backup.max} orders`;
  assert(
    backup.min <= jobs && keys <= backup.max,
    `${range}, but has ${keys} keys and ${jobs} jobs`,
  );
  // The backup may have the key of an order, and not yet its job. The application places it again.
  application.count = jobs;
  return `${range}, and has ${jobs}; ${await application.during(() => untilHealthy(cluster))}`;
}

export const KUBERNETES_STEPS: Readonly<Record<string, Step>> = {
  'three pods start with a secret, and reject a client without it': install,
  'a rolling upgrade replaces the image': upgrade,
  'the pod of the leader is deleted': deleteLeader,
  'a lost volume is replaced': (context) => follow(context, MANUAL.replaceVolume),
  'the volumes are enlarged without a restart': enlarge,
  'the cluster scales to zero and back': scaleToZero,
  'the CronJob creates a backup': backUp,
  'deleting the cluster and its volumes keeps the backups': deleteCluster,
  'the backup is restored': restore,
};
