import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Pipe } from '../../lib/transport/private/pipe.ts';

/** Returns two connected Unix sockets. Node.js creates real socket pairs only for a child process. */
export async function openSocketPair(): Promise<[Socket, Socket]> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'link-'));
  const path = join(directory.path, 's');
  const server = createServer().listen(path);
  const dialed = connect(path);
  const [[accepted]] = await Promise.all([once(server, 'connection'), once(dialed, 'connect')]);
  server.close();
  return [dialed.unref(), accepted.unref()];
}

export type LinkPair = Awaited<ReturnType<typeof openLinkPair>>;

/** Returns both sides of a private link, for a node in this process. */
export async function openLinkPair() {
  const [requests, events] = [await openSocketPair(), await openSocketPair()];
  return {
    node: { requests: requests[0], events: events[0] },
    application: { requests: new Pipe(requests[1]), events: new Pipe(events[1]) },
  };
}
