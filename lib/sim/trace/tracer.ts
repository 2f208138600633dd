import { formatInput, formatOutput, formatState } from '../../diagnostics/format.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimAddress } from '../env/connections.ts';

/** Whoever looks on, and changes nothing. States are edited by later turns: what is kept of them has to be copied. */
export type Tracer = {
  readonly onStart?: (at: Millis, id: NodeId, state: RaftState) => void;
  readonly onStop?: (at: Millis, id: NodeId) => void;
  /** A turn was taken; nothing of it is carried out yet. */
  readonly onTurn?: (at: Millis, id: NodeId, onTurn: Turn, outcome: Output) => void;
  /** A server hands mail, or a beat, to the network. */
  readonly onSend?: (at: Millis, from: NodeId, to: NodeId, frames: readonly Uint8Array[]) => void;
  /** Mail or a beat has reached a server, whole or not. */
  readonly onReceive?: (
    at: Millis,
    from: SimAddress,
    to: NodeId,
    frames: readonly Uint8Array[],
  ) => void;
  /** A fault strikes a server, its process ends or stops, or something else worth a line. */
  readonly onNote?: (at: Millis, id: NodeId, line: string) => void;
  /** A client asks, or has an answer; told in words when asked for. */
  readonly onClient?: (at: Millis, client: number, node: NodeId, text: () => string) => void;
};

/** What happened in a run, as a number: two runs with the same fingerprint did the same. */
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
    // the last bytes of a header are its checksum
    for (const frame of frames) this.#mix(...frame.subarray(-4));
  }
}

/** All that happens, line by line: `<` an input, then what was decided, `=` the state it left. */
export class TranscriptTracer implements Tracer {
  readonly #write: (line: string) => void;

  constructor(write: (line: string) => void) {
    this.#write = write;
  }

  onStart(at: Millis, id: NodeId, state: RaftState): void {
    this.onNote(at, id, `starts: ${formatState(state)}`);
  }

  onTurn(at: Millis, id: NodeId, { inputs }: Turn, outcome: Output): void {
    for (const input of inputs) this.onNote(at, id, `< ${formatInput(input)}`);
    for (const line of formatOutput(outcome)) this.onNote(at, id, `  ${line}`);
    this.onNote(at, id, `= ${formatState(outcome.state)}`);
  }

  onClient(at: Millis, client: number, node: NodeId, text: () => string): void {
    this.#write(`${at.toFixed(2)} client ${client} at n${node}: ${text()}`);
  }

  onNote(at: Millis, id: NodeId, line: string): void {
    this.#write(`${at.toFixed(2)} n${id} ${line}`);
  }
}
