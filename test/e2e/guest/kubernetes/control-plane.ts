/** The control plane and DNS. They run beside the guest, where they need no emulation. */
import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdirSync, openSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../../support/wait.ts';
import { NAMESPACE } from '../../kubernetes/manifest.ts';
import { GUEST_TIMEOUT_MS } from '../guest.ts';
import { runProgram } from '../program.ts';

/** These exist only in the network namespace of the check, which has no route to any other. */
export const NETWORK = {
  tap: 'tap0',
  controlPlane: '10.1.0.1',
  guest: '10.1.0.2',
  pods: '10.2.0.0/24',
  services: '10.3.0.0/24',
};

const ETCD = 'http://127.0.0.1:2379';
/** The times to live are those of kubeadm. */
const COREFILE = `cluster.local {
  kubernetes cluster.local {
    kubeconfig kubeconfig admin
    ttl 30
  }
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}`;

/** An API server with its controllers, and the shell of an operator. */
export class ControlPlane {
  readonly directory: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #token = randomUUID();

  /** @param programs the directory of the programs of Kubernetes. */
  constructor(directory: string, programs: string) {
    this.directory = directory;
    const PATH = `${directory}:${programs}:${process.env['PATH']}`;
    this.#env = { PATH, HOME: directory, KUBECONFIG: join(directory, 'kubeconfig') };
    mkdirSync(directory);
    symlinkSync(process.execPath, join(directory, 'node'));
    const main = join(import.meta.dirname, '../../../../lib/cli/main.js');
    writeFileSync(join(directory, 'raftmq'), `#!/bin/sh\nexec node '${main}' "$@"\n`, {
      mode: 0o755,
    });
  }

  get kubeconfig(): string {
    const cluster = {
      server: `https://${NETWORK.controlPlane}:6443`,
      'insecure-skip-tls-verify': true,
    };
    const context = { cluster: 'test', user: 'admin', namespace: NAMESPACE };
    return JSON.stringify({
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'admin', user: { token: this.#token } }],
      contexts: [{ name: 'admin', context }],
      'current-context': 'admin',
    });
  }

  async start(): Promise<void> {
    await this.#createNetwork();
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    this.write('key.pem', `${privateKey.export({ type: 'pkcs1', format: 'pem' })}`);
    this.write('tokens.csv', `${this.#token},admin,1,system:masters\n`);
    this.write('kubeconfig', this.kubeconfig);
    this.write('Corefile', COREFILE);
    this.#spawn(`etcd --listen-client-urls=${ETCD} --advertise-client-urls=${ETCD}`);
    this.#spawn(`kube-apiserver --etcd-servers=${ETCD} --advertise-address=${NETWORK.controlPlane}
      --cert-dir=certs --token-auth-file=tokens.csv --service-cluster-ip-range=${NETWORK.services}
      --service-account-key-file=key.pem --service-account-signing-key-file=key.pem
      --service-account-issuer=test --kubelet-preferred-address-types=InternalIP
      --disable-admission-plugins=TaintNodesByCondition`);
    await this.until('kubectl get --raw /readyz');
    const common = '--kubeconfig=kubeconfig --leader-elect=false --secure-port=0';
    // Under emulation, a busy kubelet would count as lost.
    this.#spawn(`kube-controller-manager ${common} --controllers=*,-node-lifecycle-controller`);
    this.#spawn(`kube-scheduler ${common}`);
    this.#spawn('coredns');
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.directory, name), text);
  }

  /** Runs a bash script, and returns its output. It rejects if a command fails. */
  async run(script: string): Promise<string> {
    const argv = ['timeout', `${(2 * GUEST_TIMEOUT_MS) / 1000}`, 'bash', '-eo', 'pipefail', '-c'];
    return (await runProgram([...argv, script], { cwd: this.directory, env: this.#env })).trim();
  }

  /** Repeats a script until it succeeds. */
  async until(script: string): Promise<void> {
    const attempt = (): Promise<true> => sleep(2000).then(() => this.run(script).then(() => true));
    await eventually(attempt, `"${script}" did not succeed`, GUEST_TIMEOUT_MS);
  }

  async create(items: readonly object[]): Promise<void> {
    this.write('items.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await this.run('kubectl create -f items.json');
  }

  /** Returns one field, such as `.spec.nodeName`, of each object that `selection` names. */
  async list(selection: string, field: string): Promise<readonly string[]> {
    const output = await this.run(`kubectl get ${selection} -o 'jsonpath={.items[*]${field}}'`);
    return output.split(' ').filter(Boolean);
  }

  /** This process resolves and reaches Services as a pod does. */
  async #createNetwork(): Promise<void> {
    const { tap, controlPlane, guest, pods, services } = NETWORK;
    this.write(
      'resolv.conf',
      `search cluster.local\nnameserver ${controlPlane}\noptions ndots:5\n`,
    );
    await this.run(`ip link set lo up
      ip tuntap add ${tap} mode tap; ip address add ${controlPlane}/24 dev ${tap}; ip link set ${tap} up
      ip route add ${pods} via ${guest}; ip route add ${services} via ${guest}
      mount --bind resolv.conf /etc/resolv.conf`);
  }

  /** The program ends with the PID namespace of the check. */
  #spawn(command: string): void {
    const [program = '', ...args] = command.split(/\s+/);
    const log = openSync(join(this.directory, `${program}.log`), 'w');
    spawn(program, args, { cwd: this.directory, env: this.#env, stdio: ['ignore', log, log] });
  }
}
