import { setTimeout } from 'node:timers/promises';
import test from 'ava';
import { Dealer, Router } from 'zeromq';
import { freePorts } from '../../../lib/cli/bench/ports.ts';
import { HostResolver } from '../../../lib/util/hosts.ts';

test('a hanging name lookup does not block others, and an address change is detected', async (t) => {
  const [port] = await freePorts(1);
  const dnsRecords = { hanging: new Promise<never>(() => {}), moving: ['127.0.0.2', '127.0.0.1'] };
  const hosts = new HostResolver(2, async (name) => dnsRecords[name as keyof typeof dnsRecords], 1);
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
  t.false(await hosts.hasMoved(stuck, `tcp://hanging:${port}`), 'the name has not resolved');
  let hasMoved = false;
  for (let attempt = 0; attempt < 3 && !hasMoved; attempt++) {
    await setTimeout(1);
    hasMoved = await hosts.hasMoved(first, endpoint);
  }
  t.true(hasMoved);
  hosts.connect(second, endpoint);
  await second.send('found');
  t.is(String((await received)[1]), 'found');
});
