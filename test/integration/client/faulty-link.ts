import type { ExecutionContext } from 'ava';
import { Client, type ClientOptions } from '../../../lib/client/client.ts';
import type { NodeSocket, Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../../../lib/protocol/msgpack/walk.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

export type Fields = Record<string, unknown>;

/** Connects a client to real nodes through a link on which a test can reorder, drop and answer requests. */
export function connectThroughLink(
  t: ExecutionContext,
  options: ClientOptions,
  platform: Partial<Platform> = {},
) {
  const sockets: NodeSocket[] = [];
  const link = {
    /** The requests of each message that the client has sent, without its polls. */
    messages: [] as Fields[][],
    /** Returns the requests that reach the node. */
    forward: (requests: Fields[], _reply: (...replies: Fields[]) => void): Fields[] => requests,
    losesReplies: false,
    /** The time by which the client's wall clock is ahead, as it is after a sleep. */
    sleptMs: 0,
    reset(): void {
      for (const socket of sockets) if (socket.up) socket.redial(1);
    },
  };
  const dialNode: Platform['dialNode'] = (strategy, listener) => {
    const socket = SYSTEM_PLATFORM.dialNode(strategy, {
      ...listener,
      onMessage: (frames) => link.losesReplies || listener.onMessage(frames),
      onStateChange(up) {
        if (!up) link.losesReplies = false;
        listener.onStateChange(up);
      },
    });
    const { send } = socket;
    socket.send = async (frames) => {
      const requests = frames.flatMap(decodeAll);
      if (requests.every(({ op }) => op === 'status' || op === 'members'))
        return await send(frames);
      link.messages.push(requests);
      const reply = (...replies: Fields[]) =>
        void setImmediate(
          listener.onMessage,
          replies.map((it) => pack(it)),
        );
      const forwarded = link.forward([...requests], reply);
      if (forwarded.length > 0) await send(forwarded.map((request) => pack(request)));
    };
    sockets.push(socket);
    return socket;
  };
  const clock = { ...SYSTEM_PLATFORM.clock, wall: () => Date.now() + link.sleptMs };
  const client = new Client(
    { timeoutMs: 30_000, ...options },
    { ...SYSTEM_PLATFORM, clock, dialNode, ...platform },
  );
  t.teardown(() => client.close());
  return { client, link };
}

function decodeAll(frame: Uint8Array): Fields[] {
  const bytes = Buffer.from(frame);
  const requests: Fields[] = [];
  for (let at = 0, end = 0; at < bytes.length; at = end) {
    end = valueEnd(bytes, at, MESSAGE_DEPTH_MAX);
    requests.push(unpackMap(bytes.subarray(at, end)) as Fields);
  }
  return requests;
}

/** Starts one node, and waits until it has enabled the newest cluster version. */
export async function startBehindLink(t: ExecutionContext, options: Partial<ClientOptions> = {}) {
  const cluster = await startInProcessCluster(t, 1);
  const other = cluster.client();
  await eventually(async () => (await other.status()).clusterVersion === NEWEST_VERSION);
  const endpoints = cluster.config.nodes.map(({ client }) => client);
  return { other, ...connectThroughLink(t, { endpoints, ...options }) };
}
