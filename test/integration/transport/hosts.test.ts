import { once } from 'node:events';
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Dealer, Router } from 'zeromq';
import { Dial } from '../../../lib/transport/dial.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { HostResolver } from '../../../lib/util/hosts.ts';
import { testWithSecondLoopback } from '../../support/second-loopback.ts';
import { eventually } from '../../support/wait.ts';

test('a hanging name lookup does not block others, and an address change is detected', async (t) => {
  const [port] = await freePorts(1);
  const dnsRecords = { hanging: new Promise<never>(() => {}), moving: ['127.0.0.2', '127.0.0.1'] };
  const hosts = new HostResolver(async (name) => dnsRecords[name as keyof typeof dnsRecords], 1);
  const endpoint = `tcp://moving:${port}`;
  const router = new Router({ linger: 0 });
  await router.bind(`tcp://127.0.0.1:${port}`);
  const received = router.receive();
  const [stuck, first, second] = [new Dealer(), new Dealer(), new Dealer()] as const;
  t.teardown(() => {
    for (const socket of [router, stuck, first, second]) socket.close();
  });

  hosts.connect(stuck, `tcp://hanging:${port}`);
  hosts.connect(first, endpoint);
  t.false(await hosts.hasMoved(stuck), 'the name has not resolved');
  t.regex(
    `${hosts.explainWait(stuck)}`,
    /^the DNS server \(.*\) has given no address for hanging$/,
  );
  let hasMoved = false;
  for (let attempt = 0; attempt < 3 && !hasMoved; attempt++) {
    await setTimeout(1);
    hasMoved = await hosts.hasMoved(first);
  }
  t.true(hasMoved);
  hosts.connect(second, endpoint);
  await second.send('found');
  t.is(String((await received)[1]), 'found');
});

/** Dials a name whose DNS record the test controls. */
function dialName(t: ExecutionContext, port: number, address: string) {
  const dns = { address, lookups: 0 };
  const lookUp = async (): Promise<string[]> => {
    dns.lookups += 1;
    return [dns.address];
  };
  const states: boolean[] = [];
  const dial = new Dial({
    endpoint: `tcp://member:${port}`,
    hosts: new HostResolver(lookUp, 1),
    addressCheckMs: 10,
    strategy: null,
    createSocket: () => new Dealer({ linger: 0 }),
    onStateChange: (up) => states.push(up),
    onError: (error) => t.fail(String(error)),
  });
  t.teardown(() => dial.close());
  return { dial, dns, states };
}

async function listen(t: ExecutionContext, endpoint: string): Promise<Router> {
  const router = new Router({ linger: 0, ipv6: endpoint.includes('[') });
  t.teardown(() => router.close());
  await router.bind(endpoint);
  return router;
}

testWithSecondLoopback(
  'Dial follows its name when the old address still answers as another node',
  async (t) => {
    const [port = 0] = await freePorts(1);
    await listen(t, `tcp://127.0.0.1:${port}`);
    const member = await listen(t, `tcp://127.0.0.2:${port}`);
    const { dial, dns, states } = dialName(t, port, '127.0.0.1');
    await eventually(() => dial.up, 'the old address was not reached');
    dns.address = '127.0.0.2';
    await eventually(() => states.length === 3, 'the new address was not reached');
    await dial.socket?.send('found');
    t.is(String((await member.receive())[1]), 'found');
  },
);

testWithSecondLoopback(
  'Dial follows its name when the old address accepts connections but is silent',
  async (t) => {
    const [port = 0] = await freePorts(1);
    const silent = createServer((socket) => socket.resume().on('error', () => {}));
    t.teardown(() => silent.close());
    await once(silent.listen(port, '127.0.0.1'), 'listening');
    await listen(t, `tcp://127.0.0.2:${port}`);
    const { dial, dns } = dialName(t, port, '127.0.0.1');
    await once(silent, 'connection');
    dns.address = '127.0.0.2';
    await eventually(() => dial.up, 'the new address was not reached');
    t.pass();
  },
);

test('Dial keeps a working connection when DNS returns an address that is down', async (t) => {
  const [port = 0] = await freePorts(1);
  await listen(t, `tcp://127.0.0.1:${port}`);
  const { dial, dns, states } = dialName(t, port, '127.0.0.1');
  await eventually(() => dial.up, 'the member was not reached');
  const lookups = dns.lookups;
  dns.address = '127.0.0.2';
  await eventually(() => dns.lookups > lookups + 3, 'the name was not resolved again');
  t.deepEqual(states, [true]);
});

const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some((local) => local?.address === '::1');

(hasIpv6 ? test : test.skip)('Dial connects to a name that has only an IPv6 address', async (t) => {
  const [port = 0] = await freePorts(1);
  await listen(t, `tcp://[::1]:${port}`);
  const { dial } = dialName(t, port, '::1');
  await eventually(() => dial.up, 'the IPv6 address was not reached');
  t.pass();
});
