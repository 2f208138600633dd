/** Builds the disks of the guest. It cannot reach a registry, so everything is installed from outside. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { extractCommit, RELEASES } from '../../verification/previous-release/releases.ts';
import { ADDRESS, AGENT_FILES, HOST_NAME } from './guest.ts';
import { buildImages } from './kubernetes/images.ts';
import { GUEST_PROGRAMS, listAptSources } from './prerequisites.ts';
import { runProgram } from './program.ts';

/** The libraries that the official build of Node.js links against, besides the C library. */
const NODE_PACKAGES = ['libatomic1', 'libstdc++6'];
const GUEST_PACKAGES = [
  ...['linux-image-cloud-amd64', 'systemd', 'systemd-sysv', 'udev', 'dbus'],
  ...['e2fsprogs', 'iproute2', 'rsync', 'docker.io', 'apparmor', 'systemd-coredump'],
  ...NODE_PACKAGES,
];
const KUBERNETES_PACKAGES = ['containernetworking-plugins', 'catatonit', 'iptables', 'conntrack'];
/** These and Node.js stand in for the Dockerfile's base image. A larger one is slow to import. */
const BASE_PACKAGES = ['dash', 'coreutils', 'findutils', 'libc-bin', ...NODE_PACKAGES];

async function installDebian(
  root: string,
  variant: 'apt' | 'extract',
  packages: readonly string[],
): Promise<void> {
  const release = await runProgram(['sh', '-c', '. /etc/os-release; echo $VERSION_CODENAME']);
  await runProgram([
    'mmdebstrap',
    `--variant=${variant}`,
    '--dpkgopt=force-unsafe-io',
    ...packages.map((name) => `--include=${name}`),
    release.trim(),
    root,
    ...listAptSources(),
  ]);
}

/** Copies a Node.js binary to `prefix`, with the shared libraries of its own installation. */
async function installNode(node: string, prefix: string): Promise<void> {
  cpSync(node, join(prefix, 'bin/node'));
  for (const [, path = ''] of (await runProgram(['ldd', node])).matchAll(/=> (\/\S+)/g)) {
    if (/^(\/usr)?\/lib/.test(path)) continue;
    cpSync(path, join(prefix, 'lib', basename(path)), { dereference: true });
  }
}

/** Returns the two stages of deploy/Dockerfile. */
function readStages(): { readonly build: string; readonly final: string } {
  const [, build, final, ...others] = readFileSync('deploy/Dockerfile', 'utf8').split(
    /^(?=FROM )/m,
  );
  assert(build && final && others.length === 0, 'deploy/Dockerfile must have two stages');
  return { build, final };
}

/**
 * Runs the build stage of the Dockerfile on the host, because it needs the npm registry. It leaves
 * the package's archive in `source`, and the files for the final stage in `output`.
 */
async function runBuildStage(source: string, output: string, node: string): Promise<void> {
  const files = await runProgram(['git', 'ls-files', '-zco', '--exclude-standard']);
  for (const file of files.split('\0').filter(existsSync)) cpSync(file, join(source, file));
  const env = { ...process.env, PATH: `${dirname(node)}:${process.env['PATH']}`, OUTPUT: output };
  for (const line of readStages().build.replaceAll('\\\n', '').split('\n')) {
    if (/^(#|FROM |WORKDIR |COPY \. \.$|$)/.test(line)) continue;
    assert(line.startsWith('RUN '), `this check cannot run "${line}" of deploy/Dockerfile`);
    const command = line.slice('RUN '.length).replaceAll('/opt/', '"$OUTPUT"/opt/');
    await runProgram(['sh', '-c', command], { cwd: source, env });
  }
}

function writeFiles(root: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

/** Adds the files that the steps expect in the working directory of the guest's root user. */
function writeHome(home: string): void {
  const previous = extractCommit(RELEASES['0.8.0'], ['deploy/systemd']);
  cpSync(join(previous, 'deploy/systemd'), join(home, 'units-0.8.0'), { recursive: true });
  cpSync(new URL('./orders.js', import.meta.url), join(home, 'orders.mjs'));
  cpSync('.dockerignore', join(home, 'context/.dockerignore'));
  writeFiles(home, { 'final-stage': readStages().final });
}

/** Docker starts on demand, and Debian's timers never, because both would slow down the other steps. */
const ASSEMBLE = `
  npm install --global --prefix "$PWD/guest/usr" ./source/raftmq-*.tgz
  cp -r guest/usr/lib/node_modules/raftmq/deploy guest/root
  ln -s /usr/lib/node_modules guest/root
  tar -C base --exclude ./usr/share --exclude ./var/cache -cf guest/root/base.tar .
  tar -C output -cf guest/root/build.tar .
  chroot guest systemctl enable agent
  chroot guest systemctl disable docker.service containerd.service
  rm -f guest/etc/systemd/system/timers.target.wants/*
  cp -L guest/vmlinuz guest/initrd.img .
  mke2fs -q -t ext4 -d guest root.img 8G
  rm -r guest base source output
  qemu-img create -q -f qcow2 data.qcow2 2G`;

/**
 * Writes the kernel and the disks of the guest to `directory`.
 *
 * @param kubernetes the directory of the programs of Kubernetes, if the guest needs them.
 */
export async function buildGuest(
  directory: string,
  node: string,
  kubernetes: string | undefined,
  print: (progress: string) => void,
): Promise<void> {
  const [guest, base] = [join(directory, 'guest'), join(directory, 'base')];
  const packages = [...GUEST_PACKAGES, ...(kubernetes ? KUBERNETES_PACKAGES : [])];
  await Promise.all([
    installDebian(guest, 'apt', packages).then(() => print('installed Debian for the guest')),
    installDebian(base, 'extract', BASE_PACKAGES).then(() =>
      print('installed Debian for the base image'),
    ),
    runBuildStage(join(directory, 'source'), join(directory, 'output'), node).then(() =>
      print('built the package'),
    ),
  ]);
  // The guest has raftmq in /usr, so the units must search both prefixes.
  for (const root of [guest, base]) await installNode(node, join(root, 'usr/local'));
  if (kubernetes) {
    for (const name of GUEST_PROGRAMS) {
      cpSync(join(kubernetes, name), join(guest, 'usr/local/bin', name), { dereference: true });
    }
    await buildImages(directory, readStages().final);
  }
  writeFiles(guest, {
    ...AGENT_FILES,
    'etc/hostname': `${HOST_NAME}\n`,
    'etc/hosts': `127.0.0.1 localhost\n${ADDRESS} ${HOST_NAME}\n`,
    'etc/resolv.conf': '',
    'etc/fstab': '/dev/vda / ext4 defaults 0 1\n',
  });
  writeHome(join(guest, 'root'));
  await runProgram(['sh', '-ec', ASSEMBLE], { cwd: directory });
  print('installed the package, and wrote the disks');
}
