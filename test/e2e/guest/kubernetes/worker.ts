/** Makes the guest a worker of the cluster, with containerd, the kubelet, kube-proxy and volumes. */
import { type Guest, HOST_NAME } from '../guest.ts';
import { type ControlPlane, NETWORK } from './control-plane.ts';
import { PAUSE_IMAGE } from './images.ts';
import { describeVolume, VOLUME_SIZES_GIB } from './storage.ts';

const CONTAINERD = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${PAUSE_IMAGE}"
  cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options = { SystemdCgroup = true }`;

const IPAM = { type: 'host-local', subnet: NETWORK.pods, routes: [{ dst: '0.0.0.0/0' }] };
const CNI = {
  cniVersion: '0.4.0',
  name: 'pods',
  plugins: [{ type: 'bridge', bridge: 'pods', isGateway: true, hairpinMode: true, ipam: IPAM }],
};

const KUBELET = {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: 'AlwaysAllow' },
  cgroupDriver: 'systemd',
  clusterDNS: [NETWORK.controlPlane],
  clusterDomain: 'cluster.local',
  runtimeRequestTimeout: '10m',
};

export async function loadImages(guest: Guest): Promise<void> {
  await guest.run(`echo '${CONTAINERD}' > /etc/containerd/config.toml
    mkdir -p /etc/cni/net.d; echo '${JSON.stringify(CNI)}' > /etc/cni/net.d/pods.conflist
    systemctl start containerd; ctr --namespace k8s.io images import images.tar; sync`);
}

export async function joinCluster(guest: Guest, cluster: ControlPlane): Promise<void> {
  await guest.run(`echo '${cluster.kubeconfig}' > /etc/kubeconfig
    echo '${JSON.stringify(KUBELET)}' > /etc/kubelet.json
    ip address add ${NETWORK.guest}/24 dev eth0; ip link set eth0 up
    ip route add default via ${NETWORK.controlPlane}
    modprobe -a br_netfilter nf_conntrack; echo 1 > /proc/sys/net/ipv4/ip_forward
    systemd-run --unit kubelet kubelet --config /etc/kubelet.json --kubeconfig /etc/kubeconfig \
      --node-ip ${NETWORK.guest} --housekeeping-interval 60s
    systemd-run --unit kube-proxy kube-proxy --kubeconfig /etc/kubeconfig`);
  for (const [i, size] of VOLUME_SIZES_GIB.entries()) {
    await guest.run(`cd /mnt; truncate -s ${size}G disk-${i}.img; mkdir disk-${i}
      mke2fs -q -t ext4 -T largefile -J size=16 disk-${i}.img; mount -o loop disk-${i}.img disk-${i}`);
  }
  await cluster.create(
    VOLUME_SIZES_GIB.map((size, i) => describeVolume(HOST_NAME, `disk-${i}`, size)),
  );
  await cluster.until(`kubectl wait node/${HOST_NAME} --for condition=ready`);
}

export async function enlargeVolume(guest: Guest, name: string, sizeGiB: number): Promise<void> {
  await guest.run(`truncate -s ${sizeGiB}G /mnt/${name}.img
    device=$(findmnt -n -o SOURCE /mnt/${name}); losetup --set-capacity $device; resize2fs $device`);
}
