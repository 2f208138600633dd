import test from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { raftmq } from '../../integration/cli/process.ts';
import { serialTestWithSecondLoopback } from '../../support/second-loopback.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { ProxyNetwork } from '../conditions/proxy-network.ts';

function describeNode(id: number, [peer, client, events, http]: readonly number[]) {
  const at = (port?: number): string => `tcp://127.0.0.1:${port}`;
  const ports = { peer: at(peer), client: at(client), events: at(events) };
  return { id, ...ports, http: `http://127.0.0.1:${http}` };
}

serialTestWithSecondLoopback(
  'nodes of both runtimes form a cluster behind NAT with listen.host',
  async (t) => {
    const ports = await freePorts(8);
    const nodes = [describeNode(1, ports), describeNode(2, ports.slice(4))];
    const settings = ['--data', temporaryDirectory(t), '--nodes', JSON.stringify(nodes)];
    const proxy = new ProxyNetwork();
    t.teardown(() => proxy.close());
    // The proxy occupies the advertised addresses, so a node that bound one would fail.
    for (const port of ports) {
      await proxy.forward(`tcp://127.0.0.1:${port}`, `tcp://127.0.0.2:${port}`);
    }
    for (const [i, runtime] of ['async', 'threaded'].entries()) {
      const options = ['--runtime', runtime, '--listen.host', '127.0.0.2'];
      raftmq(t, 'node', '--id', `${i + 1}`, ...options, ...settings);
    }
    for (const { client, http } of nodes) {
      const put = raftmq(t, 'put', 'k', 'v', '--endpoints', client, '--timeout', '60000');
      t.like(await put.finish(), { code: 0 });
      t.is((await fetch(`${http}/livez`)).status, 200);
    }
  },
);

test.serial('a node logs and survives ordinary signals, and stops on SIGQUIT', async (t) => {
  const nodes = JSON.stringify([describeNode(1, await freePorts(4))]);
  const node = raftmq(t, 'node', '--id', '1', '--data', temporaryDirectory(t), '--nodes', nodes);
  await node.waitForStdout('node.start');
  node.signal('SIGPIPE');
  for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGIO'] as const) {
    node.signal(signal);
    await node.waitForStdout(`ignoring ${signal}`);
  }
  node.signal('SIGQUIT');
  const { code, stdout, stderr } = await node.finish();
  t.deepEqual({ code, stderr }, { code: 0, stderr: '' });
  t.regex(stdout, /stopping \(SIGQUIT\)/);
});
