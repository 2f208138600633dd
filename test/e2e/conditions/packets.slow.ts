import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { checkRules, dial, echo, measureMs, SILENCE_MS } from './echo.ts';
import { isolate, type PacketNetwork } from './packet-network.ts';
import { packetTest, testWithNamespaces } from './packet-test.ts';

const ECHO = "net.createServer((it) => it.on('error', () => {}).pipe(it)).listen(7, console.log)";

async function startEcho(t: ExecutionContext, network: PacketNetwork) {
  const url = `tcp://${await network.addHost(1)}:7`;
  const server = network.spawn(1, [process.execPath, '-e', ECHO]);
  t.teardown(() => void server.kill());
  await once(server.stdout as Readable, 'data');
  return { url, server };
}

function countRetransmissions(): number {
  const [names = '', values = ''] = readFileSync('/proc/net/snmp', 'utf8').match(/^Tcp.*/gm) ?? [];
  return Number(values.split(' ')[names.split(' ').indexOf('RetransSegs')]);
}

packetTest('packets are delayed, limited, cut and lost', async (t, network) => {
  const { url } = await startEcho(t, network);
  await checkRules(t, network, url);
  for (const rule of [{ loss: 0.05 }, { bitsPerSecond: 20e6, bufferMs: 2 }]) {
    const [end, before] = [await network.impair(rule), countRetransmissions()];
    await echo(t, dial(t, url), 1_000_000);
    t.true(countRetransmissions() - before >= 10, JSON.stringify(rule));
    await end();
  }
  await network.impair({ delayMs: 100 });
  t.true((await measureMs(() => once(dial(t, url), 'connect'))) >= 200);
});

packetTest('a host that vanishes neither closes nor refuses a connection', async (t, network) => {
  const { url, server } = await startEcho(t, network);
  const established = dial(t, url);
  await echo(t, established);
  const end = await network.impair({ host: 1, outage: 'cut' });
  server.kill('SIGKILL');
  await once(server, 'exit');
  const late = dial(t, url);
  established.write('x');
  await sleep(SILENCE_MS);
  t.deepEqual([established.readyState, late.readyState], ['open', 'opening']);
  await end();
  await eventually(() => established.destroyed && late.destroyed);
});

testWithNamespaces(
  'a network is invisible outside, and ends when its test is killed',
  async (t) => {
    const program = `import { PacketNetwork } from '${import.meta.resolve('./packet-network.js')}';
    const network = await PacketNetwork.open();
    await network.addHost(1);
    network.spawn(1, ['sh', '-c', 'echo; sleep 100'], { stdio: 'inherit', detached: true });`;
    const devices = Object.keys(networkInterfaces());
    const file = join(temporaryDirectory(t), 'program.mjs');
    writeFileSync(file, program);
    const caller = spawn('sh', ['-c', '"$@"; true', 'sh', ...isolate([process.execPath, file])]);
    await once(caller.stdout, 'data');
    t.deepEqual(Object.keys(networkInterfaces()), devices);
    caller.kill('SIGKILL');
    // The output ends only when every process that has inherited it is gone.
    await withTimeout(once(caller.stdout, 'end'), 'the processes in the namespaces did not end');
  },
);
