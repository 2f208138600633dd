import { spawnSync } from 'node:child_process';
import { existsSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const NAMESPACES = ['--mount', '--pid', '--kill-child', '--mount-proc'];
const FREE_GIB_MIN = 5;

/** The Debian package of each program that runs on the host. */
const PACKAGES: Readonly<Record<string, string>> = {
  'qemu-system-x86_64': 'qemu-system-x86',
  'qemu-img': 'qemu-utils',
  mmdebstrap: 'mmdebstrap',
  mke2fs: 'e2fsprogs',
  git: 'git',
  ip: 'iproute2',
};

/** The programs of Kubernetes that run in the guest. */
export const GUEST_PROGRAMS = ['kubelet', 'kube-proxy'];
const KUBERNETES_PROGRAMS = [
  ...['etcd', 'coredns', 'kubectl', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'],
  ...GUEST_PROGRAMS,
];

/** Returns the output of a program, or null if it is missing or fails. */
function tryProgram(program: string, ...args: readonly string[]): string | null {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : null;
}

/** Returns the sources of Debian's own packages that this host uses, as lines of sources.list. */
export function listAptSources(): readonly string[] {
  const format = ['--format', 'deb $(REPO_URI) $(RELEASE) main'];
  const filter = ['Origin: Debian', 'Component: main', 'Created-By: Packages'];
  const lines = tryProgram('apt-get', 'indextargets', ...format, ...filter) ?? '';
  return [...new Set(lines.split('\n').filter(Boolean))];
}

/** Describes everything that this host lacks, each with its remedy. */
export function findMissingPrerequisites(node: string, kubernetes?: string): readonly string[] {
  if (process.platform !== 'linux' || process.arch !== 'x64') {
    return [`this host is ${process.platform} on ${process.arch}; use Debian on x64`];
  }
  const problems: string[] = [];
  for (const [program, name] of Object.entries(PACKAGES)) {
    if (tryProgram('/bin/sh', '-c', `command -v ${program}`) !== null) continue;
    problems.push(`${program} is not in PATH; install it with "apt-get install ${name}"`);
  }
  if (process.getuid?.() !== 0 || tryProgram('unshare', ...NAMESPACES, 'true') === null) {
    problems.push(
      'building the guest needs root, with mount and PID namespaces; run this command as root, ' +
        'and give a container the capability SYS_ADMIN',
    );
  }
  if (listAptSources().length === 0) {
    problems.push('apt lists no source of Debian packages; use Debian, and run "apt-get update"');
  }
  if (!node.includes('/') || tryProgram(node, '-p', 'process.release.name') !== 'node') {
    problems.push(`--node must be the path of a Node.js binary, but it is "${node}"`);
  }
  const absent = KUBERNETES_PROGRAMS.filter(
    (name) => kubernetes !== undefined && !existsSync(join(kubernetes, name)),
  );
  if (absent.length > 0) {
    problems.push(
      `${kubernetes} lacks ${absent.join(', ')}; install conda-forge's kubernetes-server, ` +
        'kubernetes-node, kubernetes-client, etcd and coredns, and specify their bin directory',
    );
  }
  const { bavail, bsize } = statfsSync(tmpdir());
  const freeGiB = (bavail * bsize) / 2 ** 30;
  if (freeGiB < FREE_GIB_MIN) {
    problems.push(
      `the guest needs ${FREE_GIB_MIN} GiB, but ${tmpdir()} has ${freeGiB.toFixed(1)} GiB free; ` +
        'set TMPDIR to a directory with more space',
    );
  }
  return problems;
}
