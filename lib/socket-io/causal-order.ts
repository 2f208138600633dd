import { MessageType } from 'socket.io-adapter';
import { plural } from '../util/plural.ts';
import { type Message, parseProcessId } from './frames.ts';

/** An awaited message counts as lost if nothing arrives from its sender for this many checks. */
const AWAITED_CHECKS_MAX = 3;

type Numbered = Required<Message>;

type Sender = {
  readonly processId: string;
  /** The `seq` of the last message that has arrived. */
  seq: number;
  readonly held: Numbered[];
  awaitedChecks: number;
};

export type OrderListener = {
  readonly onMessage: (message: Message) => void;
  readonly onError: (error: Error) => void;
};

/**
 * Numbers a replica's messages, reports the lost ones of others, and delivers each message after those
 * that its sender had handled. Redis gives that order by being one server. Here a question and its
 * answer may pass through different nodes, so that a third replica gets the answer first.
 */
export class CausalOrder {
  readonly #listener: OrderListener;
  readonly #senders = new Map<string, Sender>();
  /** The senders that have held messages. */
  readonly #blocked = new Set<Sender>();
  /** The `after` of this replica's next message. */
  readonly #handled = new Map<string, number>();
  #seq = 0;

  constructor(listener: OrderListener) {
    this.#listener = listener;
  }

  /** The IDs of the other replicas that number their messages. */
  get replicas(): readonly string[] {
    return [...this.#senders.keys()];
  }

  /** Whether `check` has nothing to count. */
  get isIdle(): boolean {
    return this.#blocked.size === 0;
  }

  /** Adds `seq` and `after` to an outgoing message, and uses them up unless `encode` throws. */
  stamp<Encoded>(message: Message, encode: (stamped: Message) => Encoded): Encoded {
    const encoded = encode({ ...message, seq: this.#seq + 1, after: [...this.#handled] });
    this.#seq += 1;
    this.#handled.clear();
    return encoded;
  }

  receive(message: Message): void {
    const { uid, seq } = message;
    if (seq === undefined) return this.#listener.onMessage(message);
    const sender = this.#senders.getOrInsertComputed(uid, () => ({
      processId: parseProcessId(uid),
      seq,
      held: [],
      awaitedChecks: 0,
    }));
    this.markAlive(uid);
    if (seq > sender.seq + 1) {
      const missed = plural(seq - sender.seq - 1, 'message');
      this.#listener.onError(createLossError(`missed ${missed} from the replica ${uid}`));
    }
    sender.seq = seq;
    sender.held.push(message as Numbered);
    this.#blocked.add(sender);
    this.#release();
  }

  /** Notes that something has arrived from a replica, and returns whether that replica is known. */
  markAlive(uid: string): boolean {
    const sender = this.#senders.get(uid);
    if (sender) sender.awaitedChecks = 0;
    return sender !== undefined;
  }

  /** Call it once per second. */
  check(): void {
    const awaited = new Set(
      [...this.#blocked].map(({ held }) => held[0] && this.#findAwaited(held[0])),
    );
    for (const sender of awaited) if (sender) sender.awaitedChecks += 1;
    this.#release();
  }

  /** Delivers the messages that wait for one from a process that has ended. */
  stopWaitingFor(processId: string): void {
    for (const sender of this.#senders.values())
      if (sender.processId === processId) sender.awaitedChecks = AWAITED_CHECKS_MAX;
    this.#release();
  }

  /** Removes the senders of a process, and returns whether it had any. */
  forget(processId: string): boolean {
    const { size } = this.#senders;
    for (const [uid, sender] of this.#senders)
      if (sender.processId === processId) this.#senders.delete(uid);
    return this.#senders.size < size;
  }

  #release(): void {
    for (let hasDelivered = true; hasDelivered;) {
      hasDelivered = false;
      for (const sender of this.#blocked) {
        let count = 0;
        for (const message of sender.held) {
          if (this.#findAwaited(message) !== null) break;
          this.#deliver(message);
          count += 1;
        }
        sender.held.splice(0, count);
        if (sender.held.length === 0) this.#blocked.delete(sender);
        hasDelivered ||= count > 0;
      }
    }
  }

  /** Returns the sender of a message that must come before this one, and that can still come. */
  #findAwaited({ after }: Numbered): Sender | null {
    for (const [uid, seq] of after) {
      const sender = this.#senders.get(uid);
      if (sender === undefined) continue;
      const isHeld = sender.held[0] !== undefined && sender.held[0].seq <= seq;
      if (isHeld || (sender.seq < seq && sender.awaitedChecks < AWAITED_CHECKS_MAX)) return sender;
    }
    return null;
  }

  #deliver(message: Numbered): void {
    // This message implies its own predecessors, which keeps the next list short.
    for (const [uid, seq] of message.after)
      if ((this.#handled.get(uid) ?? 0) <= seq) this.#handled.delete(uid);
    this.#handled.set(message.uid, message.seq);
    if (message.type === MessageType.ADAPTER_CLOSE) this.#senders.delete(message.uid);
    this.#listener.onMessage(message);
  }
}

export function createLossError(problem: string): Error {
  const advice = 'browsers may have missed events, and should reload their state';
  return new Error(`the Socket.IO adapter ${problem}; ${advice}`);
}
