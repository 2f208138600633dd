import assert from 'node:assert/strict';
import { eventually } from '../../support/wait.ts';
import { RECIPE, SECRET_FILE } from '../systemd/recipe.ts';
import { APPLICATION_SECRET_FILE, type Deployment, NODE, type Step } from './deployment.ts';
import { ADDRESS, GUEST_TIMEOUT_MS, HOST_NAME } from './guest.ts';
import { abortNode, checkSecretIsPrivate, rejectBackup, rejectClient } from './secret-steps.ts';

const EXPOSURE_MAX = 2.5;
const LIST_BACKUPS = 'ls /var/lib/raftmq-backups/*.backup';

async function install(deployment: Deployment): Promise<void> {
  await deployment.guest.run(`mkfs.ext4 -q -L raftmq /dev/vdb
    echo '${RECIPE.fstab}' >> /etc/fstab
    mkdir /var/lib/raftmq
    systemctl daemon-reload
    mount /var/lib/raftmq`);
  await deployment.guest.run(`umask 022\n${RECIPE.createSecret}`);
  await deployment.follow(
    `echo "RAFTMQ_SECRET=$(raftmq secret --role write)" > ${APPLICATION_SECRET_FILE}`,
  );
  await deployment.configure({}, 'deploy/systemd/raftmq.json');
  for (const block of [RECIPE.prepare, RECIPE.start, RECIPE.check, RECIPE.inspect]) {
    await deployment.follow(block);
  }
  await deployment.check({ starts: 1 });
}

async function checkExposure({ guest }: Deployment): Promise<void> {
  for (const unit of ['raftmq@1.service', 'raftmq-backup.service']) {
    assert.equal(await guest.run(`systemd-analyze verify --man=no ${unit}`), '');
    const report = await guest.run(`systemd-analyze security ${unit}`);
    const exposure = Number(/Overall exposure level for \S+: ([\d.]+)/.exec(report)?.[1]);
    assert(exposure <= EXPOSURE_MAX, `${unit} has an exposure of ${exposure}:\n${report}`);
  }
}

/** A rebuild of the database would log a warning, which fails the check of the journal. */
async function killNode(deployment: Deployment): Promise<void> {
  await deployment.guest.run('kill -9 $(systemctl show --property MainPID --value raftmq@1)');
  await deployment.check({
    starts: 1,
    problems: [/status=9\/KILL/, /Failed with result 'signal'/],
  });
}

async function reboot(deployment: Deployment): Promise<void> {
  await deployment.guest.reboot();
  assert.match(await deployment.check({ starts: 1 }), /"event":"stopped"/);
}

async function cutPower(deployment: Deployment): Promise<void> {
  await deployment.cutPower();
  await deployment.guest.boot();
  await deployment.check({ starts: 1, problems: [/discarded the database.*host has rebooted/] });
}

/**
 * Moves the clock past the timer's time. The random delay is removed, because systemd counts it from
 * the boot, whose time moves with the clock.
 */
async function runTimer(deployment: Deployment): Promise<void> {
  const { guest } = deployment;
  await guest.run(`cd /etc/systemd/system; mkdir raftmq-backup.timer.d
    printf '[Timer]\\nRandomizedDelaySec=0\\n' > raftmq-backup.timer.d/delay.conf
    systemctl daemon-reload
    date --set 'tomorrow 03:05'`);
  const hasEnded = async (): Promise<boolean> => {
    const script =
      'sleep 2; systemctl show --property InactiveEnterTimestampMonotonic --value raftmq-backup';
    return (await guest.run(script)) !== '0';
  };
  await eventually(hasEnded, 'the timer did not run the backup service', GUEST_TIMEOUT_MS);
  const backups = (await guest.run(LIST_BACKUPS)).split('\n');
  assert(backups.length === 2, `the timer did not add one backup to the first: ${backups}`);
  await guest.run(`cp ${backups[1]} orders.backup`);
  const { orders } = deployment;
  await deployment.check({ starts: 0 });
  deployment.ordersInBackup = orders;
}

/** The new cluster has other settings, so that the remaining steps cover those in the sandbox. */
async function restore(deployment: Deployment): Promise<void> {
  await deployment.follow(RECIPE.moveData);
  const node = JSON.parse(JSON.stringify(NODE).replaceAll(ADDRESS, HOST_NAME));
  await deployment.configure({ cluster: 'orders-2', nodes: [node], runtime: 'threaded' });
  await deployment.follow(RECIPE.restore);
  deployment.orders = deployment.ordersInBackup;
  await deployment.check({ starts: 1 });
}

/** Checks that `systemctl start` fails, and that the journal gives the reason. */
async function expectFailedStart({ guest, journal }: Deployment, reason: RegExp): Promise<void> {
  const { code } = await guest.attempt('systemctl start raftmq@1');
  assert(code !== 0, `systemctl start succeeded, but it should have failed with ${reason}`);
  await guest.run('systemctl stop raftmq@1');
  assert.match(await journal.read(), reason);
}

/** Returns a step in which the script `cause` keeps the node from starting, until `repair` has run. */
function failToStart(cause: string, reason: RegExp, repair: string): Step {
  return async (deployment) => {
    await deployment.guest.run(`systemctl stop raftmq@1\n${cause}`);
    await expectFailedStart(deployment, reason);
    await deployment.guest.run(repair);
  };
}

/** The units of 0.8.0 expect the program in /usr/local/bin. */
async function useKeyFiles(deployment: Deployment): Promise<void> {
  const { guest } = deployment;
  await guest.run(`mv ${SECRET_FILE} away.env
    raftmq keys new
    raftmq keys add shop --role write
    ${RECIPE.installKeys}
    ln -s /usr/bin/raftmq /usr/local/bin/
    install -m 644 units-0.8.0/*.service /etc/systemd/system/
    systemctl daemon-reload`);
  await deployment.configure(JSON.parse(RECIPE.keySettings));
  deployment.keyFile = 'shop.key_secret';
  const runUnits = async (): Promise<void> => {
    await guest.run('systemctl start raftmq@1');
    await deployment.check({ starts: 1 });
    await guest.run('systemctl start raftmq-backup; systemctl stop raftmq@1');
  };
  await runUnits();
  await deployment.follow(`rm /usr/local/bin/raftmq\n${RECIPE.installUnits}`);
  await runUnits();
  await deployment.journal.check({ starts: 0 });
  await guest.run(`mv away.env ${SECRET_FILE}`);
  await deployment.configure({ access: undefined });
  deployment.keyFile = null;
}

/** The volume moves to the new path, because the backups must stay on another file system. */
async function changeDataPath(deployment: Deployment): Promise<void> {
  await deployment.guest.run(`umount /var/lib/raftmq
    sed -i 's|/var/lib/raftmq|/srv/raftmq|' /etc/fstab
    mkdir /srv/raftmq
    systemctl daemon-reload
    mount /srv/raftmq`);
  await deployment.configure({ data: '/srv/raftmq' });
  await expectFailedStart(deployment, /ReadWritePaths/);
  await deployment.follow(RECIPE.allowDataPath);
  await deployment.follow(RECIPE.start);
  await deployment.follow(RECIPE.check);
  await deployment.check({ starts: 1 });
}

export const SYSTEMD_STEPS: Readonly<Record<string, Step>> = {
  'the commands of the manual install and start a node': install,
  [`systemd-analyze gives both units an exposure of at most ${EXPOSURE_MAX}`]: checkExposure,
  'the node rejects a client without the secret': rejectClient,
  'the backup service fails without the secret': rejectBackup,
  'systemd restarts the node after kill -9, and the node keeps its database': killNode,
  'an abort of the node does not reach the crash handler': abortNode,
  'a reboot stops the node gracefully, and starts it again': reboot,
  'a power cut during writes loses no acknowledged write': cutPower,
  'the timer takes a backup at night': runTimer,
  'a restore brings back that backup, with a host name and the threaded runtime': restore,
  'systemctl start fails if the program is missing': failToStart(
    'mv /usr/bin/raftmq /usr/bin/raftmq.away',
    /status=203\/EXEC/,
    'mv /usr/bin/raftmq.away /usr/bin/raftmq',
  ),
  'systemctl start fails if the secret is missing': failToStart(
    `mv ${SECRET_FILE} away.env`,
    /RAFTMQ_SECRET.*status=2/s,
    `mv away.env ${SECRET_FILE}`,
  ),
  'systemctl start fails if the configuration is invalid': failToStart(
    'sed -i s/threaded/misspelled/ /etc/raftmq.json',
    /runtime.*misspelled/,
    'sed -i s/misspelled/threaded/ /etc/raftmq.json',
  ),
  'systemctl start fails if the data directory is unusable': failToStart(
    'chown root /var/lib/raftmq/1',
    /EACCES|permission denied/,
    'chown raftmq /var/lib/raftmq/1',
  ),
  'systemctl start fails if a port is taken': failToStart(
    `systemd-run --unit other --socket-property ListenStream=${ADDRESS}:7201 sleep infinity`,
    /7201.*in use|in use.*7201/,
    'systemctl stop other.socket',
  ),
  'key files need no secret, with the units of 0.8.0 and with the current ones': useKeyFiles,
  'another data path needs the drop-in of the manual, and the error says so': changeDataPath,
  'the secret is in one private file, and in no log, property or command line':
    checkSecretIsPrivate,
};
