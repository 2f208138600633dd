// Sends messages to a channel over a DEALER socket, and receives them over a SUB socket.
//   node dist/examples/plain-channel.js [CLIENT_ENDPOINT [EVENT_ENDPOINT...]]
// A node publishes only what is sent through it, so give the event endpoints of all nodes that
// senders use. See "Channels" in docs/protocol.md.
import { randomUUID } from 'node:crypto';
import { pack, unpack } from 'msgpackr';
import { Dealer, Subscriber } from 'zeromq';
import { curveOptions } from './curve.ts';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const [endpoint = 'tcp://127.0.0.1:7201', ...given] = process.argv.slice(2);
const eventEndpoints = given.length > 0 ? given : ['tcp://127.0.0.1:7301'];
const channel = 'example/news';
// A SUB socket never sends, so only keepalive probes reveal a connection that an outage has broken.
const keepalive = {
  tcpKeepalive: 1,
  tcpKeepaliveIdle: 5,
  tcpKeepaliveInterval: 1,
  tcpKeepaliveCount: 7,
} as const;
const subscriber = new Subscriber({ receiveTimeout: 7000, linger: 0, ...keepalive });
const dealer = new Dealer({ immediate: true, sendTimeout: 2000, receiveTimeout: 7000, linger: 0 });

try {
  for (const socket of [subscriber, dealer]) Object.assign(socket, curveOptions());
  // The zero byte ends the name. Each node answers the sync topic once it has both subscriptions.
  subscriber.subscribe(`channel.${channel}\0`, `sync.${randomUUID()}.${channel}\0`);
  for (const events of eventEndpoints) subscriber.connect(events);
  for (let confirmed = 0; confirmed < eventEndpoints.length;) {
    const [topic] = await subscriber.receive();
    if (String(topic).startsWith('sync.')) confirmed += 1;
  }

  dealer.connect(endpoint);
  await dealer.send(pack({ id: 1, op: 'channel.send', channel, values: ['hello', 'goodbye'] }));
  const reply = unpack((await dealer.receive())[0] as Buffer);
  if (!reply.ok) throw new Error(`${reply.code} (${reply.outcome}): ${reply.message}`);

  for await (const [, body] of subscriber) {
    const { node, values = [] } = unpack(body as Buffer);
    for (const value of values) console.log(`received ${value} through node ${node}`);
    if (values.includes('goodbye')) break;
  }
} catch (error) {
  const { code, message } = error as NodeJS.ErrnoException;
  console.error(
    code === 'EAGAIN' ? 'no answer; are the nodes running, and is RAFTMQ_SECRET right?' : message,
  );
  process.exitCode = 1;
} finally {
  subscriber.close();
  dealer.close();
}
