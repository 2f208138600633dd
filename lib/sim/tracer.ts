import type { Turn } from '../raft/input.ts';
import type { Output } from '../raft/output.ts';
import type { RaftState } from '../raft/state/state.ts';
import type { Millis, NodeId } from '../raft/types.ts';
import type { SimAddress } from './identity.ts';

/**
 * Observes a run. Later turns mutate the Raft state in place, so a tracer must copy what it keeps.
 */
export type Tracer = {
  readonly onStart?: (at: Millis, id: NodeId, state: RaftState) => void;
  readonly onStop?: (at: Millis, id: NodeId) => void;
  /** Called after a turn, before any of its output takes effect. */
  readonly onTurn?: (at: Millis, id: NodeId, turn: Turn, output: Output) => void;
  /** Called when a node sends a peer message or a heartbeat. */
  readonly onSend?: (at: Millis, from: NodeId, to: NodeId, frames: readonly Uint8Array[]) => void;
  /** Called when a peer message or a heartbeat reaches a node, even if it is corrupted. */
  readonly onReceive?: (
    at: Millis,
    from: SimAddress,
    to: NodeId,
    frames: readonly Uint8Array[],
  ) => void;
  /** Called for a notable event at a node, such as a fault or a process exit. */
  readonly onNote?: (at: Millis, id: NodeId, line: string) => void;
  /** Called when a client sends a request or receives its result. `text` formats it lazily. */
  readonly onClient?: (at: Millis, client: number, node: NodeId, text: () => string) => void;
};

/** Hashes the events of a run, so that two runs can be compared for determinism. */
export class Fingerprint implements Tracer {
  #hash = 0x811c9dc5;

  get hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0');
  }

  #mix(...values: readonly number[]): void {
    for (const value of values) {
      this.#hash = Math.imul(this.#hash ^ value, 0x01000193);
      this.#hash ^= this.#hash >>> 15;
    }
  }

  onStart(at: Millis, id: NodeId, { hard, log }: RaftState): void {
    this.#mix(at * 1000, id, hard.term, log.last.index);
  }

  onTurn(
    at: Millis,
    id: NodeId,
    { inputs }: Turn,
    { status, messages, messagesAfterSync, wakeAt }: Output,
  ): void {
    this.#mix(at * 1000, id, inputs.length, status.term, status.commit, status.last);
    this.#mix(messages.length, messagesAfterSync.length, wakeAt * 1000);
  }

  onReceive(at: Millis, from: SimAddress, to: NodeId, frames: readonly Uint8Array[]): void {
    this.#mix(at * 1000, from, to);
    // The last four bytes of a header are its checksum.
    for (const frame of frames) this.#mix(...frame.subarray(-4));
  }
}
