import type * as Op from '../common/operations.ts';
import { type Arguments, clientError } from '../common/request.ts';
import { toWireRepeat, toWireReplace, toWireTime } from './job-options.ts';
import { DURATION_NAMES, roundUpTtl } from './validate.ts';

/**
 * Gives durations such as `ttlMs` their wire names.
 * @throws {RaftmqError} If `ttlMs` is combined with `lease`.
 */
export function renameTimes(op: string, fields: Arguments): Arguments {
  if (fields['ttlMs'] !== undefined && fields['lease'] !== undefined)
    throw clientError(op, 'BAD_REQUEST', 'specify either lease or ttlMs, not both');
  let renamed = fields;
  for (const [name, wireName] of DURATION_NAMES) {
    if (!(name in renamed)) continue;
    const { [name]: ms, ...others } = renamed;
    const wireValue = name === 'ttlMs' ? roundUpTtl(ms) : ms;
    renamed = ms === undefined ? others : { ...others, [wireName]: wireValue };
  }
  return renamed;
}

/** Gives the durations and times in the valid steps of a transaction their wire form. */
export function renameStepTimes(txn: Op.Txn): Arguments {
  const hasTime = (step: Arguments | null): boolean =>
    step?.['ttlMs'] !== undefined ||
    step?.['delayMs'] !== undefined ||
    step?.['op'] === 'queue.publish';
  let args: Arguments = txn;
  for (const branch of ['then', 'else'] as const) {
    const steps = txn?.[branch];
    if (!Array.isArray(steps) || !steps.some(hasTime)) continue;
    const renamed = steps.map((step) => (hasTime(step) ? convertStep(step) : step));
    args = { ...args, [branch]: renamed };
  }
  return args;
}

function convertStep(step: Arguments): Arguments {
  const { at, repeat } = step;
  const renamed = renameTimes('txn', step);
  if (at != null) return { ...renamed, at: toWireTime(at) };
  if (repeat == null) return renamed;
  return { ...renamed, repeat: toWireRepeat(repeat as Arguments), replace: toWireReplace(step) };
}
