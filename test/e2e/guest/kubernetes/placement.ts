/** Lets the real scheduler place the pods on three hosts. Those have no kubelet, so no container runs. */
import assert from 'node:assert/strict';
import { eventually } from '../../../support/wait.ts';
import { GUEST_TIMEOUT_MS } from '../guest.ts';
import type { ControlPlane } from './control-plane.ts';
import { MANUAL, NODE_PODS } from './manual.ts';
import { describeHost, describeVolume } from './storage.ts';

const HOSTS = ['a', 'b', 'c'];
/** Only a kubelet completes the deletion of a pod. */
const END_PODS = 'kubectl delete pods --all --force 2> /dev/null';

/** Each host has room for all volumes, so only the scheduler keeps the nodes apart. */
function describeVolumes(host: string): readonly object[] {
  return Array.from({ length: 7 }, (_, i) => describeVolume(host, `${host}-${i}`, 50));
}

async function findHosts(
  cluster: ControlPlane,
  pods: string,
  count: number,
): Promise<readonly string[]> {
  const read = async (): Promise<readonly string[] | false> => {
    const hosts = await cluster.run('sleep 1').then(() => cluster.list(pods, '.spec.nodeName'));
    return hosts.length === count && hosts.toSorted();
  };
  return await eventually(read, `${count} ${pods} were not placed`, GUEST_TIMEOUT_MS);
}

export async function checkPlacement(cluster: ControlPlane): Promise<void> {
  const deleteNodes = `kubectl delete statefulset raftmq --cascade=orphan; ${END_PODS}`;
  await cluster.create([...HOSTS.map(describeHost), ...HOSTS.flatMap(describeVolumes)]);
  await cluster.run('kubectl apply -f deploy/kubernetes/backups -f deploy/kubernetes');
  assert.deepEqual(await findHosts(cluster, NODE_PODS, 3), HOSTS);
  await cluster.run('kubectl create job nightly --from cronjob/raftmq-backup');
  await findHosts(cluster, 'pods -l job-name=nightly', 1);
  await cluster.run(`kubectl delete job nightly --cascade=orphan; ${deleteNodes}
    ${MANUAL.deleteData}
    ${MANUAL.placePods}`);
  assert.deepEqual(await findHosts(cluster, NODE_PODS, 3), HOSTS);
  await cluster.run(`${deleteNodes}; kubectl apply -f deploy/kubernetes`);
  assert.deepEqual(await findHosts(cluster, NODE_PODS, 3), HOSTS);
  await cluster.run(`${deleteNodes}; kubectl delete -f deploy/kubernetes --ignore-not-found
    kubectl delete pvc --all; kubectl delete pv,nodes --all`);
}
