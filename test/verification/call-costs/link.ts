import type { NodeSocket, NodeSocketListener } from '../../../lib/client/platform/platform.ts';
import { type Exchange, NodeConnection, type Reply } from './node-connection.ts';
import { TICKS_PER_ROUND_TRIP } from './program.ts';

/** The time that a socket takes to connect again. */
export const RECONNECT_TICKS = 10;

/** The requests of calls that have reached the node, and the replies to them that were lost. */
export type Traffic = {
  entries: number;
  writes: number;
  lostReplies: number;
  lostWriteReplies: number;
};

type LinkedSocket = {
  readonly listener: NodeSocketListener;
  /** Null while the socket is down. */
  connection: NodeConnection | null;
  connectsAtTick: number;
  outgoing: Uint8Array[][];
  incoming: { readonly dueTick: number; readonly replies: readonly Reply[] }[];
};

/**
 * A link that moves in ticks. The node handles the requests of a tick before the next one starts,
 * and the replies reach the client one round trip later. The speed of the host therefore has no
 * influence on the number of ticks that a call takes.
 */
export class LockstepLink {
  losesReplies = false;
  traffic = createTraffic();
  readonly #endpoint: string;
  readonly #sockets = new Set<LinkedSocket>();
  #tick = 0;
  #lastIndex: number | null = null;

  constructor(endpoint: string) {
    this.#endpoint = endpoint;
  }

  dial(listener: NodeSocketListener): NodeSocket {
    const socket: LinkedSocket = {
      listener,
      connection: null,
      connectsAtTick: this.#tick,
      outgoing: [],
      incoming: [],
    };
    this.#sockets.add(socket);
    return {
      get up() {
        return socket.connection !== null;
      },
      openError: null,
      send: async (frames) => {
        if (socket.connection === null) throw new Error('the connection is down');
        socket.outgoing.push(frames.map((frame) => Buffer.from(frame)));
      },
      redial: () => this.#disconnect(socket),
      checkAddress: () => {},
      close: async () => this.#remove(socket),
    };
  }

  /** Starts the next tick, and hands the client the replies that are due. */
  deliver(): void {
    this.#tick += 1;
    for (const socket of [...this.#sockets]) {
      if (socket.connection === null && socket.connectsAtTick <= this.#tick) {
        socket.connection = new NodeConnection(this.#endpoint);
        socket.listener.onStateChange(true);
      }
      if (socket.incoming[0]?.dueTick !== this.#tick) continue;
      const replies = socket.incoming.shift()?.replies ?? [];
      if (this.losesReplies) this.#lose(replies);
      else socket.listener.onMessage(replies.map(({ bytes }) => bytes));
    }
  }

  /** Passes the requests of this tick to the node, and waits until it is quiet. */
  async forward(): Promise<void> {
    for (const socket of [...this.#sockets]) {
      const { connection } = socket;
      if (!connection || (socket.outgoing.length === 0 && !connection.hasUnanswered)) continue;
      const exchange = await connection.exchange(socket.outgoing.splice(0));
      this.#count(exchange);
      const { replies } = exchange;
      const dueTick = this.#tick + TICKS_PER_ROUND_TRIP;
      if (replies.length > 0) socket.incoming.push({ dueTick, replies });
    }
  }

  /** Closes every connection, and loses what is in transit. The sockets then connect again. */
  cut(): void {
    this.losesReplies = false;
    for (const socket of [...this.#sockets]) this.#disconnect(socket);
  }

  close(): void {
    for (const socket of this.#sockets) this.#remove(socket);
  }

  /**
   * The node appends entries of its own for its clock, at times that depend on the host. A tick
   * therefore counts no more entries than it had writes and logged reads.
   */
  #count({ requests, lastIndex }: Exchange): void {
    const appended = lastIndex - (this.#lastIndex ?? lastIndex);
    this.#lastIndex = lastIndex;
    const logged = requests.filter((it) => it === 'write' || it === 'loggedRead');
    this.traffic.entries += Math.min(appended, logged.length);
    this.traffic.writes += requests.filter((it) => it === 'write').length;
  }

  #lose(replies: readonly Reply[]): void {
    this.traffic.lostReplies += replies.filter(({ kind }) => kind !== 'upkeep').length;
    this.traffic.lostWriteReplies += replies.filter(({ kind }) => kind === 'write').length;
  }

  #disconnect(socket: LinkedSocket): void {
    if (socket.connection === null) return;
    this.#release(socket);
    socket.connectsAtTick = this.#tick + RECONNECT_TICKS;
    socket.listener.onStateChange(false);
  }

  #remove(socket: LinkedSocket): void {
    this.#release(socket);
    this.#sockets.delete(socket);
  }

  #release(socket: LinkedSocket): void {
    socket.connection?.close();
    socket.connection = null;
    socket.outgoing = [];
    for (const { replies } of socket.incoming.splice(0)) this.#lose(replies);
  }
}

export function createTraffic(): Traffic {
  return { entries: 0, writes: 0, lostReplies: 0, lostWriteReplies: 0 };
}
