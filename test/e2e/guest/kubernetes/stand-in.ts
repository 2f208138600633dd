/** Stands in for the guest, on a host that is too slow to emulate it. Pods run this checkout, and no image. */
import { setTimeout as sleep } from 'node:timers/promises';
import { HOST_NAME } from '../guest.ts';
import { type ControlPlane, NETWORK } from './control-plane.ts';
import { callApi, GATEWAY, type PodObject, StandInPod } from './stand-in-pod.ts';
import { describeHost, describeVolume, type EnlargeVolume, VOLUME_SIZES_GIB } from './storage.ts';

const POLL_MS = 500;
/** Only a kubelet serves `kubectl exec`, so this script takes its place. */
const KUBECTL = `#!/bin/bash
[ "$1" = exec ] || PATH=\${PATH#*:} exec kubectl "$@"
shift; [ "$1" = -i ] && shift
exec sh "$HOME/pod-\${1#job/}"*.sh "\${@:3}"`;

async function runPods(cluster: ControlPlane): Promise<never> {
  const pods = new Map<string, StandInPod>();
  for (; ; await sleep(POLL_MS)) {
    const { items } = await callApi<{ items: readonly PodObject[] }>('pods');
    for (const object of items.filter(({ spec }) => spec.nodeName)) {
      pods.getOrInsertComputed(object.metadata.uid, () => {
        const pod = new StandInPod(cluster, object, GATEWAY.replace(/1$/, `${pods.size + 2}`));
        void pod.run();
        return pod;
      });
    }
    const kept = items.filter(({ metadata }) => !metadata.deletionTimestamp);
    for (const [uid, pod] of pods) pod.isDeleted = !kept.some((it) => it.metadata.uid === uid);
  }
}

export async function startStandIn(cluster: ControlPlane): Promise<EnlargeVolume> {
  cluster.write('kubectl', KUBECTL);
  // Without kube-proxy, only a headless Service leads to the pods.
  await cluster.run(`chmod +x kubectl
    sed -i '/name: raftmq-client/,/^spec:/s/^spec:/&\\n  clusterIP: None/' deploy/kubernetes/services.yaml
    for path in /run /mnt /var/lib; do mount -t tmpfs tmpfs $path; done
    ip route delete ${NETWORK.pods}; ip link add pods address 02:00:00:00:00:01 type bridge
    ip address add ${GATEWAY}/24 dev pods; ip link set pods up
    kubectl proxy &> proxy.log &`);
  for (const [i, size] of VOLUME_SIZES_GIB.entries()) {
    await cluster.run(`mkdir /mnt/disk-${i}; mount -t tmpfs -o size=${size}G tmpfs /mnt/disk-${i}`);
  }
  const volumes = VOLUME_SIZES_GIB.map((size, i) => describeVolume(HOST_NAME, `disk-${i}`, size));
  await cluster.create([describeHost(HOST_NAME), ...volumes]);
  await cluster.until('grep -q Starting proxy.log');
  void runPods(cluster);
  return (name, sizeGiB) => cluster.run(`mount -o remount,size=${sizeGiB}G /mnt/${name}`);
}
