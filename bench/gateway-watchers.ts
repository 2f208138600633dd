/** Measures the CPU time that a gateway needs to send one large change to many watchers. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { median, quartiles, round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import type { GatewayProcess } from './gateway-process.ts';
import { runRounds } from './slices.ts';

const WATCHERS = 200;
const KEY = 'bench/watched';
/** This character ends each value, and appears nowhere else in a stream. */
const END = '~';
/** Each value has 400 kB as JSON. Records cost the most to format, and a string the least. */
const VALUES = {
  records: Array.from({ length: 8000 }, (_, i) => ({
    id: 10_000 + i,
    name: `product-${10_000 + i}`,
    stock: 1000 + (i % 100),
  })),
  string: 'x'.repeat(400_000),
};
const TABLE = createTable('system', 'gateway_ms');

/** Prints the median of each gateway, and the ratio of the first one to it with its quartiles. */
export async function compareWatchers(
  harness: Harness,
  gateways: readonly GatewayProcess[],
): Promise<void> {
  const subjects = [];
  for (const gateway of gateways) {
    const opening = Array.from({ length: WATCHERS }, () => openWatch(gateway));
    subjects.push({ gateway, streams: await Promise.all(opening) });
  }
  for (const [name, value] of Object.entries(VALUES)) {
    const load = `watch:${WATCHERS} ${name}`;
    harness.printInfo(`\n${load}\n${TABLE.header}`);
    // The first round warms up the JIT compiler.
    const rounds = await runRounds(subjects, harness.options.rounds + 1, ({ gateway, streams }) =>
      Promise.race([measureChange(gateway, streams, value), gateway.crashed]),
    );
    for (const [i, { system }] of gateways.entries()) {
      const [first = [], samples = []] = [rounds[0]?.slice(1), rounds[i]?.slice(1)];
      const ratios = samples.map((ms, round) => round3((first[round] as number) / ms));
      const row = {
        system,
        gateway_ms: median(samples),
        cpu_ratio: round3(median(ratios)),
        cpu_quartiles: quartiles(ratios),
      };
      const ratio = `   ${gateways[0]?.system} / ${system}: CPU time ${row.cpu_ratio} (${row.cpu_quartiles.join(' to ')})`;
      harness.printResult({ load, ...row, samples }, TABLE.row(row) + (i === 0 ? '' : ratio));
    }
  }
  for (const stream of subjects.flatMap(({ streams }) => streams)) stream.destroy();
}

async function openWatch({ url, secret }: GatewayProcess): Promise<IncomingMessage> {
  const options = { headers: { Authorization: `Bearer ${secret}` }, agent: false };
  const [response] = await once(get(`${url}/v1/watch?prefix=${KEY}`, options), 'response');
  if (response.statusCode !== 200)
    throw new BenchError(`a watch got the status ${response.statusCode}`);
  return response.resume();
}

/** Returns the gateway's CPU time in ms, from before the put until every watcher has the change. */
async function measureChange(
  { url, secret, pid }: GatewayProcess,
  streams: readonly IncomingMessage[],
  value: unknown,
): Promise<number> {
  const body = JSON.stringify({ key: KEY, value: [value, END], timeout: 25_000 });
  const put = async (): Promise<void> => {
    const headers = { Authorization: `Bearer ${secret}` };
    const response = await fetch(`${url}/v1/put`, { method: 'POST', headers, body });
    const reply = await response.text();
    if (!response.ok) throw new BenchError(`the watched put failed: ${reply}`);
  };
  const before = readCpuMicros(pid);
  await Promise.all([...streams.map(receiveChange), put()]);
  return round3((readCpuMicros(pid) - before) / 1000);
}

function receiveChange(stream: IncomingMessage): Promise<void> {
  return new Promise((resolve, reject) => {
    const onClose = (): void => reject(new BenchError('a watch ended before it got the change'));
    const onData = (chunk: Buffer): void => {
      if (!chunk.includes(END)) return;
      stream.off('data', onData).off('close', onClose);
      resolve();
    };
    stream.on('data', onData).on('close', onClose);
    if (stream.destroyed) onClose();
  });
}
