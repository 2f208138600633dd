import { formatInput, formatOutput, formatState } from '../../../../lib/diagnostics/format.ts';
import type { Turn } from '../../../../lib/raft/input.ts';
import type { Output } from '../../../../lib/raft/output.ts';
import type { RaftState } from '../../../../lib/raft/state/state.ts';
import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import type { Tracer } from '../../../../lib/sim/tracer.ts';

/**
 * Writes every event as a line. For each turn it writes the inputs (`<`), the output, and the
 * resulting state (`=`).
 */
export class TranscriptTracer implements Tracer {
  readonly #write: (line: string) => void;

  constructor(write: (line: string) => void) {
    this.#write = write;
  }

  onStart(at: Millis, id: NodeId, state: RaftState): void {
    this.onNote(at, id, `starts: ${formatState(state)}`);
  }

  onTurn(at: Millis, id: NodeId, { inputs }: Turn, output: Output): void {
    for (const input of inputs) this.onNote(at, id, `< ${formatInput(input)}`);
    for (const line of formatOutput(output)) this.onNote(at, id, `  ${line}`);
    this.onNote(at, id, `= ${formatState(output.state)}`);
  }

  onClient(at: Millis, client: number, node: NodeId, text: () => string): void {
    this.#write(`${at.toFixed(2)} client ${client} at n${node}: ${text()}`);
  }

  onNote(at: Millis, id: NodeId, line: string): void {
    this.#write(`${at.toFixed(2)} n${id} ${line}`);
  }
}
