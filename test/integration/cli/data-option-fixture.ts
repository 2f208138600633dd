import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { COMMANDS, REQUEST_COMMANDS, rawCommand } from '../../../lib/cli/commands.ts';

/** A way to run a command, and the text that shows that it has reached a cluster of one node. */
export type Usage = {
  readonly argv: readonly string[];
  readonly prints: string;
  readonly input?: string;
  /** True if the command runs until it gets a signal. */
  readonly isEndless?: true;
};

/** The names of the commands that connect to a cluster. */
export const CLIENT_COMMANDS: readonly string[] = [...COMMANDS, ...REQUEST_COMMANDS, rawCommand('')]
  .filter(({ options }) => 'endpoints' in options)
  .map(({ name }) => name);

function usage(commandLine: string, prints: string, more: Partial<Usage> = {}): Usage {
  return { argv: commandLine.split(' '), prints, ...more };
}

/**
 * Returns a usage of each command, by name. They expect the cluster `mailer`, and run in this order.
 * Some print a rejection, which only a node can have sent.
 *
 * @param directory receives the files that the commands create.
 */
export function listUsages(directory: string): Readonly<Record<string, Usage>> {
  const out = join(directory, randomUUID());
  const tokens = join(directory, 'tokens.json');
  writeFileSync(tokens, '');
  return {
    put: usage('put a 1', 'ok  rev'),
    get: usage('get a', '1'),
    cas: usage('cas a 1 2', 'swapped'),
    increment: usage('increment a', '3'),
    expire: usage('expire a 600000 --json', '"ok":true'),
    ttl: usage('ttl a --json', '"found":true'),
    range: usage('range a b', '3'),
    prefix: usage('prefix a', '3'),
    count: usage('count', '1'),
    changes: usage('changes 0', 'rev 1'),
    watch: usage('watch --since 0', 'rev 1', { isEndless: true }),
    events: usage('events raft.', 'raft.', { isEndless: true }),
    delete: usage('delete a', 'deleted'),
    'delete-range': usage('delete-range a b --json', '"ok":true'),
    'delete-prefix': usage('delete-prefix a --json', '"ok":true'),
    grant: usage('grant 600000 --json', '"lease":'),
    leases: usage('leases --json', '"leases":[{'),
    lease: usage('lease 999999 b 1', 'LEASE_EXPIRED'),
    keep: usage('keep 999999', 'LEASE_EXPIRED'),
    'lease-info': usage('lease-info 999999', 'LEASE_EXPIRED'),
    revoke: usage('revoke 999999', 'LEASE_EXPIRED'),
    status: usage('status --json', '"cluster":"mailer"'),
    members: usage('members', 'leads'),
    page: usage('page', 'http://127.0.0.1'),
    add: usage('add 1 tcp://127.0.0.1:1 tcp://127.0.0.1:2 tcp://127.0.0.1:3', 'node 1'),
    promote: usage('promote 9', 'node 9'),
    demote: usage('demote 9', 'node 9'),
    remove: usage('remove 9', 'node 9'),
    transfer: usage('transfer 9', 'NOT_A_MEMBER'),
    snapshot: usage('snapshot --json', '"ok":true'),
    defrag: usage('defrag --json', '"ok":true'),
    '{"op":…}': usage('{"op":"put","key":"raw","value":1}', 'ok  rev'),
    client: usage('client', 'ok  rev', { input: 'put b 1\n' }),
    shell: usage('shell', 'ok  rev', { input: 'put c 1\n' }),
    health: usage('health', 'the cluster can commit writes'),
    lock: usage('lock name -- true', ''),
    publish: usage('publish emails hello --json', '{"id":'),
    queues: usage('queues', 'emails'),
    work: usage('work emails -- false', 'job ', { isEndless: true }),
    send: usage('send news hello', ''),
    subscribe: usage('subscribe news', 'subscribed', { isEndless: true }),
    gateway: usage(`gateway --listen 127.0.0.1:0 --tokens ${tokens}`, 'connected to the cluster', {
      isEndless: true,
    }),
    keys: usage('keys list', 'has the same keys'),
    backup: usage(`backup --out ${out}`, 'cluster "mailer"'),
  };
}

/** Puts options before the arguments of the command, which may end with those of another program. */
export function withOptions({ argv }: Usage, ...options: readonly string[]): string[] {
  return argv.toSpliced(1, 0, ...options);
}
