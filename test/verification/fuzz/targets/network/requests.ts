import { deepStrictEqual, ok } from 'node:assert/strict';
import { openKvStateMachine } from '../../../../../lib/kv/state-machine.ts';
import { readBehind } from '../../../../../lib/protocol/client/behind.ts';
import {
  parseCommand,
  parseMembershipChanges,
} from '../../../../../lib/protocol/client/command.ts';
import { FastPathBatch, splitRequests } from '../../../../../lib/protocol/client/fast-batch.ts';
import { FastRequest, readFastRequest } from '../../../../../lib/protocol/client/fast-request.ts';
import { splitMaps } from '../../../../../lib/protocol/client/multi-request.ts';
import {
  decodeRequest,
  encodeReply,
  encodeRequest,
  TIMEOUT_MS_DEFAULT,
} from '../../../../../lib/protocol/client/request.ts';
import { makeEntries } from '../../../../../lib/raft/log/entry.ts';
import { MemoryTables } from '../../../../../lib/sim/env/tables-memory.ts';
import { type Applied, expandApplied } from '../../../../../lib/storage/state-machine.ts';
import { enableVersion4, LIMITS } from '../../../../unit/kv/state-machine-fixture.ts';
import { mutate, randomBytes } from '../../mutate.ts';
import type { FuzzTarget } from '../../target.ts';
import { generateFrame, generateRequest, nested, sampleFrames } from './generate-request.ts';

/** Small enough for some generated values to exceed it. */
const PORT_LIMITS = { valueBytes: 1024 };

/** The result of the fast path for `bytes[start..end)`, or null if it declines. */
function parseFast(bytes: Buffer, start: number, end: number): object | null {
  const fast = new FastRequest();
  const stop = readFastRequest(bytes, start, end, fast);
  if (stop === -1) return null;
  ok(stop > start && stop <= end, `the fast path stopped at ${stop}, outside ${start}..${end}`);
  return {
    length: stop - start,
    id: fast.id,
    op: fast.isGet ? 'get' : 'put',
    timeoutMs: fast.timeoutMs || TIMEOUT_MS_DEFAULT,
    history: fast.clusterId || null,
    session: [fast.session || null, fast.seq || null, fast.acked],
    behind: fast.behind ? [fast.behind] : null,
    key: bytes.toString('utf8', fast.keyStart, fast.keyEnd),
    value: fast.isGet ? null : bytes.subarray(fast.valueStart, fast.valueEnd),
  };
}

/** The result of the general parser in the same form, or the error that it returns. */
function parseGeneral(frame: Uint8Array, limits?: typeof PORT_LIMITS): Record<string, unknown> {
  const request = decodeRequest(frame, limits);
  if ('refusal' in request) return request.refusal;
  parseMembershipChanges(request);
  const command = parseCommand(request, limits);
  if ('ok' in command) return command;
  const { id, op, timeoutMs, history, session, seq, acked } = request;
  return {
    ...{ length: frame.length, id, op, timeoutMs, history, session: [session, seq, acked] },
    behind: readBehind(request)?.seqs ?? null,
    key: 'key' in command ? command.key?.text : null,
    value: 'value' in command ? command.value.bytes : null,
  };
}

export const fastPath: FuzzTarget = {
  name: 'request-fast-path',
  start: () => ({
    samples: sampleFrames(),
    generate: generateRequest,
    check(input, random) {
      const fast = parseFast(input, 0, input.length) as { length: number } | null;
      if (fast) deepStrictEqual(fast, parseGeneral(input.subarray(0, fast.length)));
      const before = generateRequest(random);
      const after = random.happens(0.5) ? randomBytes(random, 16) : Buffer.alloc(2000, 1);
      const larger = Buffer.concat([before, input, after]);
      const end = before.length + input.length;
      deepStrictEqual(parseFast(larger, before.length, end), fast);
      deepStrictEqual(parseGeneral(larger.subarray(before.length, end)), parseGeneral(input));
    },
  }),
};

function checkBatch(batch: FastPathBatch): void {
  for (const [i, request] of batch.requests.entries()) {
    const { id, op, timeoutMs, history, session, key } = parseGeneral(request, PORT_LIMITS);
    const isInSession = Array.isArray(session) && session[0] !== null;
    deepStrictEqual(
      [batch.ids[i], batch.op, batch.timeoutMs, batch.clusterId, batch.isInSession],
      [id, op, timeoutMs, history, isInSession],
    );
    if (op === 'get') deepStrictEqual(batch.key(i).toString(), key);
  }
}

export const frames: FuzzTarget = {
  name: 'request-frames',
  start: () => ({
    samples: sampleFrames(),
    generate(random) {
      const frame = generateFrame(random);
      // A frame of more than 64 KiB is copied in pieces, which shifts every offset.
      const copies = random.happens(0.004) ? Math.ceil(70_000 / frame.length) : 1;
      return Buffer.concat(new Array(copies).fill(frame));
    },
    check(input) {
      const parts = splitRequests(input, PORT_LIMITS.valueBytes);
      const requests = parts.flatMap((part) =>
        part instanceof FastPathBatch ? part.requests : [part],
      );
      deepStrictEqual(requests, splitMaps(input));
      for (const part of parts) {
        if (part instanceof FastPathBatch) checkBatch(part);
        else parseGeneral(part, PORT_LIMITS);
      }
    },
  }),
};

/** Rewrites a fixmap header as map16. That is the same request, but the fast path declines it. */
function withoutFastPath(payload: Uint8Array): Uint8Array {
  const tag = payload[0] ?? 0;
  if ((tag & 0xf0) !== 0x80) return payload;
  return Buffer.concat([Buffer.of(0xde, 0, tag & 0x0f), payload.subarray(1)]);
}

/** Applies batches of commands to a new database, which is reopened between batches. */
function applyBatches(batches: readonly (readonly Uint8Array[])[], isVersion4: boolean): object {
  const tables = new MemoryTables();
  const applied: Applied[] = [];
  for (const batch of [SETUP, ...batches]) {
    const machine = openKvStateMachine(tables, LIMITS);
    const payloads = batch.map((payload) => ({ payload }));
    applied.push(...machine.apply(makeEntries(machine.applied + 1, 1, 'command', payloads)));
    if (batch === SETUP && isVersion4) enableVersion4(machine);
  }
  const results = expandApplied(applied).map(({ index, reply, changes }) => {
    return { index, reply: reply && encodeReply(1, reply), changes };
  });
  return { results, digest: openKvStateMachine(tables, LIMITS).digest() };
}

const SETUP = [
  encodeRequest(1, 'session.open', {}),
  encodeRequest(2, 'lease.grant', { ttl: 1000 }),
  encodeRequest(3, 'put', { key: 'deep', value: nested(512) }),
];

/** Replicas differ in how entries are batched and in when they restart. Neither may change a result. */
export const logEntries: FuzzTarget = {
  name: 'request-log-entries',
  quickInputs: 300,
  start: () => ({
    samples: sampleFrames(),
    generate: generateFrame,
    check(input, random) {
      const commands = splitMaps(input).slice(0, 8);
      const other = generateRequest(random);
      // Each command is in the log twice, as it is after a retry.
      const log = [...commands, other, ...commands, mutate(other, random)];
      const oneByOne = log.map((payload) => [withoutFastPath(payload)]);
      const isVersion4 = random.happens(0.8);
      deepStrictEqual(applyBatches([log], isVersion4), applyBatches(oneByOne, isVersion4));
    },
  }),
};
