import {
  formatRun,
  RecordingSummary,
  summarizeTurn,
} from '../../../../../lib/cli/format/replay-summary.ts';
import {
  RecordingError,
  readSegment,
} from '../../../../../lib/diagnostics/recorder/read-recording.ts';
import { replay } from '../../../../../lib/diagnostics/recorder/replay.ts';
import {
  type BlockKind,
  encodeBlock,
  MAGIC_BYTES,
  type RecordingBlock,
  readBlock,
} from '../../../../../lib/diagnostics/recorder/segment.ts';
import { unpackAt } from '../../../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../../../lib/protocol/msgpack/encode.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import { recordSeed } from '../../../../integration/diagnostics/tape.ts';
import { mutate } from '../../mutate.ts';
import type { FuzzTarget } from '../../target.ts';
import { allowError, mutateValue } from './support.ts';

const SEED = 2;
/** Each block of the samples has one turn. */
const BLOCKS_MAX = 200;

function blocksOf(file: Buffer): readonly RecordingBlock[] {
  const blocks: RecordingBlock[] = [];
  let block = readBlock(file, MAGIC_BYTES);
  for (; block && blocks.length < BLOCKS_MAX; block = readBlock(file, block.end))
    blocks.push(block);
  return blocks;
}

/** Changes one msgpack value in a block, or the bytes of a binary field in it. */
function mutateBody(body: Buffer, random: Prng): Buffer {
  const values: unknown[] = [];
  for (let at = 0; at < body.length;) {
    const unpacked = unpackAt(body, at);
    if (typeof unpacked === 'string') break;
    values.push(unpacked.value);
    at = unpacked.end;
  }
  const chosen = random.integer(0, values.length - 1);
  const { state } = Object(values[chosen]) as { state?: unknown };
  if (state && random.happens(0.7))
    Object.assign(Object(values[chosen]), { state: mutateValue(state, random) });
  else values[chosen] = mutateValue(values[chosen], random);
  return Buffer.concat(values.map((value) => Buffer.from(pack(value))));
}

/** Damages one block of a recording and gives it a correct checksum. */
function withDamagedBlock(file: Buffer, random: Prng): Buffer {
  const blocks = blocksOf(file);
  const chosen = random.happens(0.4) ? blocks[0] : random.pick(blocks);
  const damage = random.pick([mutateBody, mutateBody, mutate]);
  const sealed = blocks.map((block) =>
    encodeBlock(
      block.kind as BlockKind,
      block === chosen ? damage(block.body, random) : block.body,
    ),
  );
  const header = file.subarray(0, MAGIC_BYTES);
  return Buffer.concat([header, ...sealed]);
}

/** Replays and formats a recording as `raftmq replay` does. */
function showRecording(file: Buffer): void {
  const segment = readSegment(file, 'fuzzed.flight');
  // Without the digests, the replay continues past a damaged turn.
  for (const recorded of segment.turns) recorded.digest = null;
  const summary = new RecordingSummary();
  summary.addSegment(segment);
  for (const moment of replay([segment])) {
    summary.addTurn(moment);
    summarizeTurn(moment, 0);
  }
  for (const run of summary.runs) formatRun(run, (_, text) => text);
}

export const RECORDING_TARGET: FuzzTarget = {
  name: 'flight-recordings',
  quickInputs: 60,
  async start() {
    const samples = (await recordSeed(SEED)).map(({ bytes: file }) => {
      return file.subarray(0, blocksOf(file).at(-1)?.end);
    });
    return {
      samples,
      generate: (random) => withDamagedBlock(random.pick(samples), random),
      check: (input) => allowError(RecordingError, 'fuzzed.flight', () => showRecording(input)),
    };
  },
};
