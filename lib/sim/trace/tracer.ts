import { formatInput, formatOutput, formatState } from '../../diagnostics/format.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Party } from '../env/connections.ts';

/** Whoever looks on, and changes nothing. States are edited by later turns: what is kept of them has to be copied. */
export type Watcher = {
  readonly began?: (at: Millis, id: NodeId, state: RaftState) => void;
  readonly ended?: (at: Millis, id: NodeId) => void;
  /** A turn was taken; nothing of it is carried out yet. */
  readonly turn?: (at: Millis, id: NodeId, turn: Turn, outcome: Output) => void;
  /** A server hands mail, or a beat, to the network. */
  readonly sent?: (at: Millis, from: NodeId, to: NodeId, frames: readonly Uint8Array[]) => void;
  /** Mail or a beat has reached a server, whole or not. */
  readonly arrived?: (at: Millis, from: Party, to: NodeId, frames: readonly Uint8Array[]) => void;
  /** A fault strikes a server, its process ends or stops, or something else worth a line. */
  readonly noted?: (at: Millis, id: NodeId, line: string) => void;
  /** A client asks, or has an answer; told in words when asked for. */
  readonly asked?: (at: Millis, client: number, server: NodeId, text: () => string) => void;
};

/** What happened in a run, as a number: two runs with the same fingerprint did the same. */
export class Fingerprint implements Watcher {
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

  began(at: Millis, id: NodeId, { hard, log }: RaftState): void {
    this.#mix(at * 1000, id, hard.term, log.last.index);
  }

  turn(
    at: Millis,
    id: NodeId,
    { inputs }: Turn,
    { status, messages, messagesAfterSync, wakeAt }: Output,
  ): void {
    this.#mix(at * 1000, id, inputs.length, status.term, status.commit, status.last);
    this.#mix(messages.length, messagesAfterSync.length, wakeAt * 1000);
  }

  arrived(at: Millis, from: Party, to: NodeId, frames: readonly Uint8Array[]): void {
    this.#mix(at * 1000, from, to);
    // the last bytes of a header are its checksum
    for (const frame of frames) this.#mix(...frame.subarray(-4));
  }
}

/** All that happens, line by line: `<` an input, then what was decided, `=` the state it left. */
export class Transcript implements Watcher {
  readonly #told: (line: string) => void;

  constructor(told: (line: string) => void) {
    this.#told = told;
  }

  began(at: Millis, id: NodeId, state: RaftState): void {
    this.noted(at, id, `begins: ${formatState(state)}`);
  }

  turn(at: Millis, id: NodeId, { inputs }: Turn, outcome: Output): void {
    for (const input of inputs) this.noted(at, id, `< ${formatInput(input)}`);
    for (const line of formatOutput(outcome)) this.noted(at, id, `  ${line}`);
    this.noted(at, id, `= ${formatState(outcome.state)}`);
  }

  asked(at: Millis, client: number, server: NodeId, text: () => string): void {
    this.#told(`${at.toFixed(2)} client ${client} at n${server}: ${text()}`);
  }

  noted(at: Millis, id: NodeId, line: string): void {
    this.#told(`${at.toFixed(2)} n${id} ${line}`);
  }
}
