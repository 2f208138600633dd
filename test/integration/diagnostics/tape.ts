import { encodeTurn } from '../../../lib/diagnostics/recorder/codecs.ts';
import { computeDigest } from '../../../lib/diagnostics/recorder/digest.ts';
import {
  type RecordingSegment,
  readSegment,
} from '../../../lib/diagnostics/recorder/read-recording.ts';
import {
  encodeBlock,
  encodeMagic,
  encodeStart,
} from '../../../lib/diagnostics/recorder/segment.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { version } from '../../../lib/util/version.ts';
import { runSeed } from '../../sim/run-seed.ts';

/** Options for a short simulation of a three-node cluster. */
export const SMALL = { size: 3, troubleMs: 600, connections: 1 };

/** An in-memory recording of one node process: a single segment with one block per turn. */
export class MemoryRecording {
  readonly #blocks: Buffer[];

  constructor(state: RaftState, release = version()) {
    const owner = { cluster: 'tape', node: state.id, incarnation: 1 };
    const times = { startedAt: 0, wall: 0, now: 0, turnsBefore: 0, skippedTurns: 0 };
    const start = { ...owner, version: release, ...times };
    this.#blocks = [encodeMagic(), encodeBlock('S', encodeStart(start, state))];
  }

  add(turn: Turn, output: Output): void {
    this.#blocks.push(
      encodeBlock('T', Buffer.concat([pack(encodeTurn(turn)), pack(computeDigest(output))])),
    );
  }

  get turnCount(): number {
    return this.#blocks.length - 2;
  }

  get bytes(): Buffer {
    return Buffer.concat(this.#blocks);
  }

  get segment(): RecordingSegment {
    return readSegment(this.bytes, 'tape');
  }
}

/** Simulates a small cluster with fault injection, and returns a recording of each node process. */
export async function recordSeed(seed: number): Promise<readonly MemoryRecording[]> {
  const recordings: MemoryRecording[] = [];
  const running = new Map<NodeId, MemoryRecording>();
  await runSeed(seed, SMALL, [
    {
      onStart: (_, id, state) => {
        const recording = new MemoryRecording(state);
        recordings.push(recording);
        running.set(id, recording);
      },
      onTurn: (_, id, turn, output) => running.get(id)?.add(turn, output),
    },
  ]);
  return recordings;
}

/** Returns the longest recording that has at most `turnsMax` turns. */
export function findLongest(
  recordings: readonly MemoryRecording[],
  turnsMax = Number.POSITIVE_INFINITY,
): MemoryRecording {
  const [longest] = recordings
    .filter(({ turnCount }) => turnCount <= turnsMax)
    .sort((a, b) => b.turnCount - a.turnCount);
  if (!longest) throw new Error(`no recording has at most ${turnsMax} turns`);
  return longest;
}
