/** Notifies systemd when `raftmq node` has started, as a unit with `Type=notify` expects. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { warn } from './terminal.ts';

/**
 * Sends the readiness notification of sd_notify(3), if systemd expects one. Node.js cannot write to
 * a Unix datagram socket, so this runs `systemd-notify`, which needs `NotifyAccess=all` in the unit.
 * A failure is only printed, because the node works without the notification.
 */
export async function notifySystemd(): Promise<void> {
  // A node that was forked, as by `raftmq start`, has only inherited the socket of its parent.
  if (!process.env['NOTIFY_SOCKET'] || process.send !== undefined) return;
  try {
    const child = spawn('systemd-notify', ['--ready'], { stdio: ['ignore', 'ignore', 'inherit'] });
    const [code, signal] = await once(child, 'exit');
    if (code !== 0) throw new Error(`it ended with ${signal ?? `exit code ${code}`}`);
  } catch (error) {
    warn(
      `raftmq: cannot report the start to systemd with systemd-notify: ${(error as Error).message}. ` +
        'The node keeps running, but a unit with Type=notify waits for that report; make ' +
        'systemd-notify available in PATH, or set Type=exec',
    );
  }
}
