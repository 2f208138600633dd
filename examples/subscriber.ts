// Prints the events of a node, received over a SUB socket, as an RxJS stream. Ctrl-C stops it.
//   node dist/examples/subscriber.js [ENDPOINT [TOPIC_PREFIX...]]
// Each event is two frames, a topic and a msgpack map; see docs/protocol.md#events. A PUB socket drops
// events when a subscriber is slow or disconnected. To miss no change of a key, see watch.ts.
import { unpack } from 'msgpackr';
import { defer, finalize, fromEvent, map, merge, type Observable, takeUntil } from 'rxjs';
import { Subscriber } from 'zeromq';
import { curveOptions } from './curve.ts';

const [endpoint = 'tcp://127.0.0.1:7301', ...prefixes] = process.argv.slice(2);
// These omit raft.heartbeat and raft.commit, which arrive many times a second.
const DEFAULT_PREFIXES = ['kv.', 'raft.role', 'raft.leader', 'raft.members', 'peer.', 'node.'];
const FAILURES = ['connect:retry', 'handshake:error:protocol', 'handshake:error:auth'];
// A SUB socket never sends, so only keepalive probes reveal a connection that an outage has broken.
const KEEPALIVE = {
  tcpKeepalive: 1,
  tcpKeepaliveIdle: 5,
  tcpKeepaliveInterval: 1,
  tcpKeepaliveCount: 7,
} as const;

/** Opens a socket for each subscription, and closes it when the subscription ends. */
function receive(topics: readonly string[]): Observable<Buffer[]> {
  return defer(() => {
    const socket = new Subscriber({ connectTimeout: 2000, linger: 0, ...KEEPALIVE });
    socket.events.on('handshake', () => console.error(`connected to ${endpoint}`));
    // ZeroMQ reconnects silently forever. Only its socket events reveal that the node is down or rejects it.
    const failure$ = merge(...FAILURES.map((type) => fromEvent(socket.events, type))).pipe(
      map(() => {
        throw new Error('no connection; is the node running, and is RAFTMQ_SECRET right?');
      }),
    );
    const message$ = defer(() => {
      Object.assign(socket, curveOptions());
      socket.subscribe(...topics);
      socket.connect(endpoint);
      return socket; // A socket is an async iterable of messages.
    });
    return merge(failure$, message$).pipe(finalize(() => socket.close()));
  });
}

function format([topic, body]: Buffer[]): string {
  try {
    const event = unpack(body as Buffer);
    const json = JSON.stringify(event, (_, part) => (typeof part === 'bigint' ? `${part}` : part));
    return `${topic} ${json}`;
  } catch (error) {
    // Other clients can store values that msgpackr rejects, such as unknown extension types.
    return `${topic} cannot be decoded: ${(error as Error).message}`;
  }
}

// Standard output fails when its reader, such as `head`, has exited.
const stop$ = merge(fromEvent(process, 'SIGINT'), fromEvent(process.stdout, 'error'));

receive(prefixes.length > 0 ? prefixes : DEFAULT_PREFIXES)
  .pipe(map(format), takeUntil(stop$))
  .subscribe({
    next: (line) => console.log(line),
    error: (error: Error) => {
      console.error(`${endpoint}: ${error.message}`);
      process.exitCode = 1;
    },
  });
