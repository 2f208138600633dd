import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

/** Every user is root here. `npm run check -- guest` checks the owners and modes of the files. */
const STAND_INS = {
  useradd: `for user; do :; done
    echo "$user:x:0:0::/nonexistent:/bin/sh" >> /etc/passwd
    echo "$user:x:0:" >> /etc/group`,
  runuser: 'shift 3; exec "$@"',
};

/** Lists the files of the package, and the dependencies that it needs at run time. */
function listPackagePaths(): readonly string[] {
  const lock = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  const dependencies = Object.entries<Record<string, unknown>>(lock.packages)
    .filter(
      ([path, { dev, devOptional, link }]) =>
        path.lastIndexOf('node_modules/') === 0 && !dev && !devOptional && !link,
    )
    .map(([path]) => path);
  const built = ['chunks', 'config', 'dashboard', 'lib', 'streams'].map((name) => `dist/${name}`);
  return ['package.json', 'config', 'lib/dashboard', ...built, ...dependencies].filter(existsSync);
}

/**
 * Creates the directory that the hosts see as /usr/local. It has copies of Node.js and raftmq, because
 * the mounts of a host may hide the originals.
 */
export function installSoftware(prefix: string): void {
  const [bin, lib] = [join(prefix, 'bin'), join(prefix, 'raftmq')];
  for (const path of [bin, lib]) mkdirSync(path, { recursive: true });
  execFileSync('cp', ['-RL', '--parents', ...listPackagePaths(), lib]);
  copyFileSync(process.execPath, join(bin, 'node'));
  symlinkSync('../raftmq/dist/lib/cli/main.js', join(bin, 'raftmq'));
  for (const [name, script] of Object.entries(STAND_INS)) {
    writeFileSync(join(bin, name), `#!/bin/sh -e\n${script}\n`);
  }
  execFileSync('chmod', ['-R', '755', prefix]);
}
