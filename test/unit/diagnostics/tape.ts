import { itemsOfTurn } from '../../../lib/diagnostics/recorder/codecs.ts';
import { digestOf } from '../../../lib/diagnostics/recorder/digest.ts';
import { readSegment, type Segment } from '../../../lib/diagnostics/recorder/read-recording.ts';
import { magic, makeBlock, packStart } from '../../../lib/diagnostics/recorder/segment.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { play } from '../../../lib/sim/run-seed.ts';

/** What is played of a seed. */
export const SMALL = { size: 3, troubleMs: 600, connections: 1 };

/** A recording of one life of a server, made in memory: one segment, a block a turn. */
export class Tape {
  readonly #blocks: Buffer[];

  constructor(state: RaftState) {
    const owner = { cluster: 'tape', node: state.id, incarnation: 1 };
    const times = { began: 0, wall: 0, now: 0, turnsBefore: 0, lost: 0 };
    const start = { ...owner, version: '0', ...times };
    this.#blocks = [magic(), makeBlock('S', packStart(start, state))];
  }

  add(turn: Turn, outcome: Output): void {
    this.#blocks.push(
      makeBlock('T', Buffer.concat([pack(itemsOfTurn(turn)), pack(digestOf(outcome))])),
    );
  }

  get bytes(): Buffer {
    return Buffer.concat(this.#blocks);
  }

  get segment(): Segment {
    return readSegment(this.bytes, 'tape');
  }
}

/** Recordings of all lives of all servers of a small cluster in trouble. */
export async function tapesOf(seed: number): Promise<readonly Tape[]> {
  const tapes: Tape[] = [];
  const running = new Map<NodeId, Tape>();
  await play(seed, SMALL, [
    {
      began: (_, id, state) => {
        const tape = new Tape(state);
        tapes.push(tape);
        running.set(id, tape);
      },
      turn: (_, id, turn, outcome) => running.get(id)?.add(turn, outcome),
    },
  ]);
  return tapes;
}

/** The longest of these lives that has no more than so many turns. */
export function longestOf(tapes: readonly Tape[], turnsMax = Number.POSITIVE_INFINITY): Tape {
  const lengthOf = ({ segment }: Tape): number => segment.turns.length;
  const [longest] = tapes
    .filter((tape) => lengthOf(tape) <= turnsMax)
    .sort((a, b) => lengthOf(b) - lengthOf(a));
  if (!longest) throw new Error('no life is that short');
  return longest;
}
