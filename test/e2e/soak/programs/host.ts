/**
 * An application that runs a node with `startNode`, uses it, and blocks its own event loop. It accepts
 * the command line that `ProcessCluster` gives to `raftmq node`, and loads raftmq from the build whose
 * command is in SOAK_BINARY. SOAK_SEED and `--instance` fix its blocks. The hosts whose IDs are in
 * SOAK_SHARED share their node between processes.
 */
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import type { LocalAddress } from '../../../../lib/util/free-ports.ts';
import type * as Raftmq from '../../../../streams/index.ts';
import { blockRepeatedly } from '../hosts/blocks.ts';
import { logEvent } from '../hosts/protocol.ts';
import { describeWarning } from '../hosts/warnings.ts';
import { work } from '../hosts/work.ts';
import { countWrites } from '../hosts/writes.ts';

type ConfigFile = { readonly data: string; readonly nodes: readonly LocalAddress[] };

const RESTART_DELAY_MS = 1000;

const names = ['id', 'config', 'runtime', 'instance'];
const options = Object.fromEntries(names.map((name) => [name, { type: 'string' } as const]));
const flags = parseArgs({ options, allowPositionals: true }).values;
const configFile = String(flags['config']);
const { data, nodes }: ConfigFile = JSON.parse(readFileSync(configFile, 'utf8'));
const id = Number(flags['id']);
const seed = Number(process.env['SOAK_SEED']);
const instance = `${id}.${flags['instance'] ?? 0}`;
const isShared = String(process.env['SOAK_SHARED']).split(',').includes(`${id}`);
const stopping = new AbortController();
let hasStartedBlocks = false;

process.once('disconnect', () => process.exit(1));
process.once('SIGTERM', () => stopping.abort());
process.removeAllListeners('warning');
process.on('warning', (warning) => logEvent('host.error', describeWarning(warning, Date.now())));
// `startNode` does not expose its process, which the harness measures and kills.
subscribe('child_process', (message) => {
  const { process: child } = message as { readonly process: ChildProcess };
  child.once('spawn', () => logEvent('host.forked', { nodePid: child.pid }));
});
const entry = new URL('../../streams/index.js', pathToFileURL(String(process.env['SOAK_BINARY'])));
const { startNode }: typeof Raftmq = await import(entry.href);

/** Runs the node and the work until SIGTERM or a removal. It rejects if the node fails. */
async function serve(): Promise<void> {
  const node = await startNode({
    id,
    data,
    members: Object.fromEntries(nodes.map(({ id, peer }) => [id, new URL(peer).host])),
    autoJoin: true,
    ...(isShared && { shared: true }),
    http: nodes.find((member) => member.id === id)?.http,
    settings: { 'log.level': 'info', 'log.format': 'json' },
  });
  await node.ready;
  logEvent('host.ready');
  if (!hasStartedBlocks) {
    hasStartedBlocks = true;
    void blockRepeatedly(
      dirname(configFile),
      derivePrng(seed, 'blocks', instance),
      stopping.signal,
    );
  }
  const ended = new AbortController();
  const signal = AbortSignal.any([stopping.signal, ended.signal]);
  const stopped = Promise.all([
    work(node.client, derivePrng(seed, 'work', instance), signal),
    isShared && countWrites(node.client, signal),
  ]).then(() => node.stop());
  try {
    await Promise.race([node.closed, stopped]);
  } finally {
    ended.abort();
  }
}

while (!stopping.signal.aborted) {
  try {
    await serve();
    break;
  } catch (error) {
    const { name, message } = error as Error;
    logEvent('host.failed', { error: name, reason: message });
    await sleep(RESTART_DELAY_MS);
  }
}
process.exit(0);
