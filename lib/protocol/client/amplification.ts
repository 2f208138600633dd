import { unpackMap } from '../msgpack/decode.ts';
import { isNil, readString } from '../msgpack/scan.ts';
import { asBuffer } from '../msgpack/walk.ts';
import { outlineSteps } from './command.ts';
import { findOperation, type OperationSpec } from './operations.ts';
import type { Request } from './request.ts';

type Level = NonNullable<OperationSpec['amplification']>;

/** Returns whether a write to the database, or one of its steps, amplifies by `level` or more. */
export function amplifies(request: Request, level: Level): boolean {
  if (request.op !== 'txn') return reaches(request.op, level) && !undoesTake(request);
  return outlineSteps(request).some(({ op }) => reaches(op, level));
}

const RELEASE = Buffer.from('queue.release');

/**
 * Returns the size of the reasons that a logged command stores, one for each job that it releases.
 * That is the only way in which a small entry adds much data, and it needs no database to measure.
 */
export function measureReasons(frame: Uint8Array): number {
  const fields = asBuffer(frame).includes(RELEASE) ? unpackMap(frame) : '';
  if (typeof fields === 'string') return 0;
  const { ids, reason } = fields;
  return Array.isArray(ids) && typeof reason === 'string'
    ? ids.length * Buffer.byteLength(reason)
    : 0;
}

/** A worker can always return jobs that it has not started, as the end of its lease would. */
function undoesTake({ op, args }: Request): boolean {
  if (op !== 'queue.release') return false;
  const [kind, delay] = [args.get('as'), args.get('delay')];
  return kind !== undefined && readString(kind) === 'unused' && (!delay || isNil(delay));
}

function reaches(op: string, level: Level): boolean {
  const amplification = findOperation(op, true)?.amplification;
  return amplification === 'high' || amplification === level;
}
