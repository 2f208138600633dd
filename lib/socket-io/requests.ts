import { randomBytes } from 'node:crypto';
import { type ClusterResponse, MessageType } from 'socket.io-adapter';
import { clearTimeout, setTimeout } from '../util/real-timers.ts';

/** Socket.IO's timeout for a request. */
export const REQUEST_TIMEOUT_MS = 5000;

export type RequestSpec = {
  readonly timeoutMs: number | undefined;
  /** Receives each socket or acknowledgement. */
  readonly onItem: (item: unknown) => void;
  readonly onEnd: (error: Error | null) => void;
  /** Set it if the result is one browser's acknowledgement, without which the request must not succeed. */
  readonly needsAck?: boolean | undefined;
  /** Sends the request again. Only a request without side effects has it. */
  readonly resend?: () => void;
};

type Request = RequestSpec & {
  readonly timer: NodeJS.Timeout;
  /** It is null until the replicas of a new namespace are known. */
  missing: Set<string> | null;
  readonly answered: Set<string>;
  /** The number of acknowledgements that each replica has announced, but not sent yet. */
  readonly pendingAcks: Map<string, number>;
  mayBeLost: boolean;
};

/**
 * The requests of one adapter that wait for other replicas. Socket.IO's base classes only count the
 * responses to a broadcast, so they cannot complete it without a replica that has ended.
 */
export class Requests {
  readonly #pending = new Map<string, Request>();
  readonly #onError: (error: unknown) => void;

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError;
  }

  /** Starts to collect responses, and returns the ID of the request. */
  open(spec: RequestSpec): string {
    const id = randomBytes(8).toString('hex');
    const timer = setTimeout(() => {
      this.#pending.delete(id);
      spec.onEnd(new Error(`timeout reached: missing ${request.missing?.size} responses`));
    }, spec.timeoutMs);
    const request: Request = {
      ...spec,
      timer,
      missing: null,
      answered: new Set(),
      pendingAcks: new Map(),
      mayBeLost: false,
    };
    this.#pending.set(id, request);
    return id;
  }

  /** Names the replicas whose responses complete a request. */
  expect(id: string, replicas: readonly string[]): void {
    const request = this.#pending.get(id);
    if (request === undefined) return;
    request.missing = new Set(replicas.filter((uid) => !request.answered.has(uid)));
    this.#endIfComplete(id, request);
  }

  listAwaited(): readonly string[] {
    return [...this.#pending.values()].flatMap(({ missing }) => [...(missing ?? [])]);
  }

  onResponse({ type, uid, data }: ClusterResponse): void {
    const request = this.#pending.get(data.requestId);
    if (request === undefined || request.answered.has(uid)) return;
    if (type === MessageType.FETCH_SOCKETS_RESPONSE)
      for (const socket of data.sockets) request.onItem(socket);
    else if (type !== MessageType.BROADCAST_CLIENT_COUNT) request.onItem(data.packet);
    if (type === MessageType.BROADCAST_CLIENT_COUNT || type === MessageType.BROADCAST_ACK) {
      const change = type === MessageType.BROADCAST_ACK ? -1 : data.clientCount;
      const count = (request.pendingAcks.get(uid) ?? 0) + change;
      request.pendingAcks.set(uid, count);
      if (count !== 0) return;
    }
    request.answered.add(uid);
    request.missing?.delete(uid);
    this.#endIfComplete(data.requestId, request);
  }

  stopWaitingFor(uid: string): void {
    for (const [id, request] of this.#pending) {
      if (request.needsAck && request.pendingAcks.has(uid)) continue;
      request.missing?.delete(uid);
      this.#endIfComplete(id, request);
    }
  }

  /** A replica that crashes may take a node with it, and thus the messages between other replicas. */
  onGap(): void {
    for (const request of this.#pending.values()) request.mayBeLost = true;
  }

  /** Call it once per second after `onGap`. */
  check(): void {
    for (const request of this.#pending.values()) {
      if (request.mayBeLost) request.resend?.();
      request.mayBeLost = false;
    }
  }

  #endIfComplete(id: string, request: Request): void {
    if (request.missing?.size !== 0) return;
    clearTimeout(request.timer);
    this.#pending.delete(id);
    try {
      request.onEnd(null);
    } catch (error) {
      this.#onError(error); // A callback that throws must not hold back other requests.
    }
  }
}
