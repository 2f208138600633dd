import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { checkRules, dial, echo, SILENCE_MS } from './echo.ts';
import { PacketNetwork } from './packet-network.ts';
import { ProxyNetwork } from './proxy-network.ts';
import { type Rule, Shaper } from './rules.ts';
import { SlowProcess } from './slow-process.ts';

async function startEcho(t: ExecutionContext) {
  const [port, proxyPort] = await freePorts(2);
  const accepted: Socket[] = [];
  const server = createServer((it) => accepted.push(it.on('error', () => {}).pipe(it)));
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const [network, url] = [new ProxyNetwork(), `tcp://127.0.0.1:${proxyPort}`];
  t.teardown(() => network.close().then(() => void server.close()));
  await network.forward(url, `tcp://127.0.0.1:${port}`);
  return { network, url, accepted };
}

function createShaper(...rules: readonly Rule[]): Shaper {
  const shaper = new Shaper();
  for (const [id, rule] of rules.entries()) shaper.setRule(id, rule);
  return shaper;
}

test('a rule selects links by host, peer and direction', (t) => {
  const links = [
    { from: 1, to: 2, dialer: 2 },
    { from: 2, to: 1, dialer: 1 },
    { from: 1, to: 3, dialer: 1 },
    { from: 2, to: 3, dialer: 2 },
  ];
  const count = (rule: Rule) => links.map((link) => createShaper(rule).select(link).length);
  t.deepEqual(count({}), [1, 1, 1, 1]);
  t.deepEqual(count({ host: 1 }), [1, 1, 1, 0]);
  t.deepEqual(count({ host: 1, peers: [2] }), [1, 1, 0, 0]);
  t.deepEqual(count({ host: 1, only: 'sent' }), [1, 0, 1, 0]);
  t.deepEqual(count({ host: 1, only: 'received' }), [0, 1, 0, 0]);
  t.deepEqual(count({ host: 1, only: 'dialed' }), [0, 1, 1, 0]);
});

test('delays add up, and the links of a host share its bandwidth and its buffer', (t) => {
  const uplink = { host: 1, bitsPerSecond: 8000, bufferMs: 150, delayMs: 5 };
  const shaper = createShaper(uplink, { delayMs: 2 });
  t.is(shaper.schedule({ from: 1, to: 2 }, 100, 0).dueAt, 107);
  t.is(shaper.schedule({ from: 1, to: 3 }, 100, 0).dueAt, 207);
  t.is(shaper.schedule({ from: 2, to: 1 }, 100, 0).dueAt, 107);
  t.true(shaper.dropsPacket({ from: 1, to: 2 }, 49));
  t.false(shaper.dropsPacket({ from: 1, to: 2 }, 50));
});

test('a proxy delays, limits and cuts open connections, and refuses to lose packets', async (t) => {
  const { network, url } = await startEcho(t);
  await checkRules(t, network, url);
  await t.throwsAsync(network.impair({ loss: 0.1 }), { message: /cannot apply {"loss"/ });
});

test('a proxy resets and forgets connections, and a cut holds back their end', async (t) => {
  const { network, url, accepted } = await startEcho(t);
  for (const outage of ['reset', 'forget', 'cut'] as const) {
    const socket = dial(t, url);
    await echo(t, socket);
    const end = await network.impair({ outage });
    if (outage === 'cut') accepted.at(-1)?.destroy();
    await eventually(() => accepted.every(({ destroyed }) => destroyed));
    if (outage !== 'reset') t.false(await sleep(SILENCE_MS).then(() => socket.destroyed));
    await end();
    if (outage === 'forget') socket.write('x');
    await eventually(() => socket.destroyed);
  }
});

test('a PacketNetwork refuses to change the network of the computer', async (t) => {
  await t.throwsAsync(PacketNetwork.open(), { message: /needs its own namespace/ });
});

test('a slow process syncs late in its worker threads, and its event loop blocks', async (t) => {
  const prefix = join(temporaryDirectory(t), 'slow');
  const thread = `const fs = require('node:fs');
    const fd = fs.openSync(${JSON.stringify(prefix)}, 'w');
    const start = Date.now();
    fs.fdatasyncSync(fd);
    fs.fsync(fd, () => require('node:worker_threads').parentPort.postMessage(Date.now() - start));`;
  const program = `new worker_threads.Worker(${JSON.stringify(thread)}, { eval: true })
      .on('message', (ms) => process.send(ms));
    process.on('message', () => process.send(performance.eventLoopUtilization().active));`;
  const slow = new SlowProcess(prefix);
  slow.delaySyncs(200);
  const child = spawn(process.execPath, ['-e', program], {
    env: slow.env,
    stdio: [0, 1, 2, 'ipc'],
  });
  t.teardown(() => void child.kill());
  t.true((await once(child, 'message'))[0] >= 390);
  await slow.blockEventLoop(400);
  child.send('how long were you busy?');
  t.true((await once(child, 'message'))[0] >= 390);
});
