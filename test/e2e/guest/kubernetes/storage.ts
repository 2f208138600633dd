/** Hosts with local volumes, which are bound where the scheduler places the first pod that mounts them. */

const HOST_LABEL = 'kubernetes.io/hostname';
const RESOURCES = { cpu: '8', memory: '32Gi', pods: '110' };
/** The backups, the first three pods, a replaced volume, and the restored pods. */
export const VOLUME_SIZES_GIB = [50, 10, 10, 10, 10, 20, 20, 20];

/** Does the part of a storage provider, after a claim has asked for more space. */
export type EnlargeVolume = (name: string, sizeGiB: number) => Promise<unknown>;

export const STORAGE_CLASS = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: {
    name: 'local',
    annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' },
  },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
  allowVolumeExpansion: true,
};

/** Describes a host that has no kubelet to register it. */
export function describeHost(name: string): object {
  const metadata = { name, labels: { [HOST_LABEL]: name } };
  const status = { capacity: RESOURCES, allocatable: RESOURCES };
  return { apiVersion: 'v1', kind: 'Node', metadata, status };
}

export function describeVolume(host: string, name: string, sizeGiB: number): object {
  const matchExpressions = [{ key: HOST_LABEL, operator: 'In', values: [host] }];
  const spec = {
    capacity: { storage: `${sizeGiB}Gi` },
    accessModes: ['ReadWriteOnce'],
    storageClassName: STORAGE_CLASS.metadata.name,
    local: { path: `/mnt/${name}` },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
  };
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec };
}
