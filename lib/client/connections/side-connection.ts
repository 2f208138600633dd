import { type DecodedReply, decodeReplies, encodeRequest } from '../../protocol/client/request.ts';
import type { Result } from '../common/request.ts';
import type { NodeSocket, NodeSocketListener } from '../platform/platform.ts';
import type { ClientClock } from '../time/clock.ts';

/** The round trips that TCP and ZMTP need to connect. CURVE needs one more. */
export const HANDSHAKE_ROUND_TRIPS = 3;
/** No request of the dispatcher has this ID. */
const QUESTION_ID = 0;

export type SideListener = {
  readonly onUp: () => void;
  readonly onStatus: (status: Result) => void;
  /** Called when a request that was passed to `send` succeeds. */
  readonly onReply: (decoded: DecodedReply) => void;
};

/** A second connection to a node. It carries only small messages, so none waits behind a transfer. */
export class SideConnection {
  readonly openedAtMs: number;
  /** The time that the last answer took, or an estimate from the handshake, or 0. */
  roundTripMs = 0;
  readonly #clock: ClientClock;
  readonly #socket: NodeSocket;
  readonly #listener: SideListener;
  /** The time of the unanswered question, or null if there is none. */
  #askedAtMs: number | null = null;

  constructor(
    clock: ClientClock,
    dial: (listener: NodeSocketListener) => NodeSocket,
    listener: SideListener,
  ) {
    this.#clock = clock;
    this.#listener = listener;
    this.openedAtMs = clock.now();
    this.#socket = dial({
      onMessage: (frames) => {
        for (const frame of frames) for (const reply of decodeReplies(frame)) this.#onReply(reply);
      },
      onStateChange: (up) => {
        this.#askedAtMs = null;
        if (!up) return;
        this.roundTripMs ||= (clock.now() - this.openedAtMs) / HANDSHAKE_ROUND_TRIPS;
        listener.onUp();
      },
      onConnectFailure: () => {},
    });
  }

  get up(): boolean {
    return this.#socket.up;
  }

  /** Asks whether the node has received a mark, unless the previous question is unanswered. */
  findMark(mark: number | undefined): void {
    if (this.#askedAtMs !== null) return;
    this.#askedAtMs = this.#clock.now();
    this.send([encodeRequest(QUESTION_ID, 'status', { findMark: mark })]);
  }

  /** A failed send is ignored, because the main connection has the original of each request. */
  send(frames: Uint8Array[]): void {
    this.#socket.send(frames).catch(() => {
      this.#askedAtMs = null;
    });
  }

  close(): Promise<void> {
    return this.#socket.close();
  }

  #onReply(decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') return;
    const { id, reply } = decoded;
    if (id === QUESTION_ID && this.#askedAtMs !== null) {
      this.roundTripMs = this.#clock.now() - this.#askedAtMs;
      this.#askedAtMs = null;
      if (reply.ok) this.#listener.onStatus(reply);
    } else if (reply.ok) this.#listener.onReply(decoded);
  }
}
