/**
 * A process that embeds the ledger machine. It accepts the command line that `ProcessCluster` gives to
 * `raftmq node`, and loads raftmq from the build whose command is in `--binary` or SOAK_BINARY.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import type * as Raftmq from '../../../../streams/index.ts';
import { countName, createLedger, MEMBERS_FILE, VERSION_FILE } from '../ledger.ts';

type ConfigFile = {
  readonly data: string;
  readonly nodes: readonly { readonly id: number; readonly peer: string; readonly http: string }[];
};

const names = ['id', 'config', 'runtime', 'join', 'peer', 'client', 'events', 'http', 'binary'];
const options = Object.fromEntries(names.map((name) => [name, { type: 'string' } as const]));
const flags = parseArgs({ options, allowPositionals: true }).values;
const { data, nodes }: ConfigFile = JSON.parse(readFileSync(String(flags['config']), 'utf8'));
const id = Number(flags['id']);

/** Returns the address of an embedded node, given the endpoint that is `offset` ports after it. */
function toAddress(endpoint: string, offset = 0): string {
  const { hostname, port } = new URL(endpoint);
  return `${hostname}:${Number(port) - offset}`;
}

const membersPath = join(dirname(String(flags['config'])), MEMBERS_FILE);
const current: ConfigFile['nodes'] = JSON.parse(
  await readFile(membersPath, 'utf8').catch(() => '[]'),
);
const listed = current.some((member) => member.id === id) ? current : nodes;
const membership = flags['join']
  ? {
      listen: toAddress(String(flags['peer'])),
      join: flags['join'].split(',').map((client) => toAddress(client, 1)),
    }
  : { members: Object.fromEntries(listed.map(({ id, peer }) => [id, toAddress(peer)])) };

process.once('disconnect', () => process.exit(1));
const binary = String(flags['binary'] ?? process.env['SOAK_BINARY']);
const entry = new URL('../../streams/index.js', pathToFileURL(binary));
const { defineMachine, replicate }: typeof Raftmq = await import(entry.href);
const versionPath = join(dirname(String(flags['config'])), VERSION_FILE);
const version = Number(await readFile(versionPath, 'utf8').catch(() => 1));
const node = await replicate(defineMachine(createLedger(version)), {
  id,
  data,
  ...membership,
  http: flags['http'] ?? nodes.find((member) => member.id === id)?.http,
  settings: { 'log.level': 'info', 'log.format': 'json' },
});
// A view that is given an older shape ends the process, which is a finding.
node.select(({ counts }) => assert.ok(countName(version) in counts)).subscribe();
process.once('SIGTERM', () => void node.stop());
await node.closed;
process.exit(0);
