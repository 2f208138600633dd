/** The steps that check who can get the secret, and what happens without it. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/wait.ts';
import { SECRET_FILE } from '../systemd/recipe.ts';
import type { Deployment } from './deployment.ts';
import { ADDRESS, GUEST_TIMEOUT_MS } from './guest.ts';

export async function rejectClient({ guest, journal }: Deployment): Promise<void> {
  const { code, output } = await guest.attempt(
    `cd /; runuser -u nobody -- raftmq get orders/0 --endpoints tcp://${ADDRESS}:7201 --timeout 120000`,
  );
  assert(code !== 0, `a client without the secret has read:\n${output}`);
  assert.match(output, /RAFTMQ_SECRET/);
  await journal.read();
}

export async function rejectBackup({ guest, journal }: Deployment): Promise<void> {
  await guest.run(`mv ${SECRET_FILE} away.env`);
  const { code } = await guest.attempt('systemctl start raftmq-backup');
  assert(code !== 0, 'the backup service succeeded without the secret');
  assert.match(await journal.read(), /RAFTMQ_SECRET/);
  await guest.run(`mv away.env ${SECRET_FILE}
    systemctl reset-failed raftmq-backup`);
}

/** A second service aborts too, to show that the crash handler logs an environment if it is called. */
export async function abortNode(deployment: Deployment): Promise<void> {
  const { guest } = deployment;
  await guest.run('kill -ABRT $(systemctl show --property MainPID --value raftmq@1)');
  await deployment.check({ starts: 1, problems: [/status=6\/ABRT/, /Failed with result/] });
  await guest.run(`systemd-run --unit control --service-type exec --setenv CONTROL=1 \
    --property LimitCORE=0 sleep infinity
    systemctl kill --signal ABRT control`);
  const readDumps = async (): Promise<string> => {
    const dumps = await guest.run('sleep 1; journalctl --all --field COREDUMP_ENVIRON');
    assert(dumps.includes('CONTROL=1'));
    return dumps;
  };
  const dumps = await eventually(readDumps, 'the crash handler logged nothing', GUEST_TIMEOUT_MS);
  assert(!dumps.includes('RAFTMQ_SECRET'), 'the crash handler has logged the secret');
}

/** The search includes the secret's own file, which shows that it can find a copy. */
export async function checkSecretIsPrivate({ guest }: Deployment): Promise<void> {
  const files = await guest.run(`mkdir /tmp/visible
    systemctl show raftmq@1 raftmq-backup > /tmp/visible/properties
    journalctl --all --output export > /tmp/visible/journal
    cat /proc/[0-9]*/cmdline > /tmp/visible/command-lines 2> /dev/null || true
    cut -d = -f 2 ${SECRET_FILE} | grep -rliFf - /etc /tmp /run/systemd /srv /var/lib/raftmq* /var/lib/systemd`);
  assert.equal(files, SECRET_FILE);
  assert.equal(await guest.run(`stat -c '%U %a' ${SECRET_FILE}`), 'root 600');
}
