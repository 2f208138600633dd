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

const SERVICE_UID = 987;

/** Lists the files of the package, and the dependencies that it needs at run time. */
function listPackagePaths(): readonly string[] {
  const lock = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  const dependencies = Object.entries<Record<string, unknown>>(lock.packages)
    .filter(
      ([path, { dev, devOptional, link }]) =>
        path.lastIndexOf('node_modules/') === 0 && !dev && !devOptional && !link,
    )
    .map(([path]) => path);
  const built = ['chunks', 'config', 'lib', 'streams'].map((name) => `dist/${name}`);
  return ['package.json', 'config', 'lib/dashboard', ...built, ...dependencies].filter(existsSync);
}

/**
 * Creates the directory that the hosts see as /usr/local. It has copies of Node.js and raftmq, because
 * the service's user may be unable to read the originals.
 *
 * @param hasUsers false in a user namespace with a single user. The service's user is then the same
 * one under another ID, and without capabilities.
 */
export function installSoftware(prefix: string, hasUsers: boolean): void {
  const [bin, lib] = [join(prefix, 'bin'), join(prefix, 'raftmq')];
  for (const path of [bin, lib]) mkdirSync(path, { recursive: true });
  execFileSync('cp', ['-RL', '--parents', ...listPackagePaths(), lib]);
  copyFileSync(process.execPath, join(bin, 'node'));
  symlinkSync('../raftmq/dist/lib/cli/main.js', join(bin, 'raftmq'));
  const uid = hasUsers ? SERVICE_UID : 0;
  const asUser = hasUsers
    ? 'setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs'
    : `unshare --map-user ${SERVICE_UID} --map-group ${SERVICE_UID}`;
  const scripts = {
    useradd: `for user; do :; done
      echo "$user:x:${uid}:${uid}::/nonexistent:/bin/sh" >> /etc/passwd
      echo "$user:x:${uid}:" >> /etc/group`,
    runuser: `user=$2; shift 3; exec ${asUser} "$@"`,
  };
  for (const [name, script] of Object.entries(scripts)) {
    writeFileSync(join(bin, name), `#!/bin/sh -e\n${script}\n`);
  }
  execFileSync('chmod', ['-R', '755', prefix]);
}
