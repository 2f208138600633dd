/** Finds the arguments of queue operations that are each valid, but not in their combination. */

import { hasFeature } from '../../raft/membership/cluster-version.ts';
import type { Raw } from '../msgpack/raw.ts';
import { quote } from '../quote.ts';
import { JOB_STATES } from './queue-fields.ts';
import { type JobResult, PROGRESS_BYTES_MAX, REMOVE_IDS_MAX } from './queue-operations.ts';

/** Parsed arguments, of which the omitted ones are null. */
type Parsed = Readonly<Record<string, unknown>>;

/** The position of a job: a kind of row and at least two fields, in hexadecimal. */
const CURSOR = /^[0-9a-f]{2}(?:[0-9a-f]{12}){2,6}$/;

/** Returns the error message, or null. */
export function findQueueConflict(op: string, args: Parsed, version: number): string | null {
  switch (op) {
    case 'queue.publish':
      return findPublishConflict(args) ?? findLabelConflict(args, version);
    case 'queue.configure':
      if (args['deadLetterQueue'] !== args['queue']) return null;
      return 'deadLetterQueue names the queue itself; name another queue';
    case 'queue.release':
      return findReleaseConflict(args, version);
    case 'queue.ack':
      return args['results'] === null ? null : findResultConflict(args);
    case 'queue.progress':
      return findProgressProblem(args['value'] as Raw);
    case 'queue.get':
      return findSelectorConflict('job', args);
    case 'queue.remove':
      return findExcessIds(args) ?? findSelectorConflict('ids', args);
    case 'queue.promote':
      return findExcessIds(args);
    case 'queue.jobs':
      return findListingConflict(args) ?? findOrderConflict(args) ?? findCursorProblem(args);
    case 'queue.purge':
      return findPurgeConflict(args, version) ?? findCursorProblem(args);
    case 'queue.retry':
      return args['ids'] && args['group'] ? 'set either ids or group, not both' : null;
    case 'queue.pause':
      if (args['for'] === null || args['group'] !== null) return null;
      return 'only a group can be paused for a time; set group, or omit the time and resume the queue later';
    case 'queue.plan':
      if (lengthOf(args['serials']) === lengthOf(args['times'])) return null;
      return 'serials and times must have the same length';
    default:
      return null;
  }
}

function findExcessIds({ ids }: Parsed): string | null {
  if (lengthOf(ids) <= REMOVE_IDS_MAX) return null;
  return `ids must have at most ${REMOVE_IDS_MAX} job IDs; send the others in further requests`;
}

function findPublishConflict(args: Parsed): string | null {
  const { values, delay, at, once, window, unique, replace, key, repeat } = args;
  if (window !== null && once === null) return 'window is how long a once key is kept; set once';
  if (delay !== null && at !== null) return 'a job has either a delay or a time; omit delay or at';
  if (key !== null && unique !== null) return 'a job has either key or unique; omit one of the two';
  if (replace && unique === null && key === null)
    return 'replace needs the key of the job to replace; set key or unique';
  if (repeat !== null && key === null)
    return 'a repeating job needs a key, by which it is found and removed; set key';
  if (repeat !== null && (delay || at !== null))
    return 'a repeating job runs at its ticks; omit delay and at';
  const count = lengthOf(values);
  if (count === 1 || (unique === null && key === null)) return null;
  return `a ${key === null ? 'unique key' : 'key'} belongs to one job, but there are ${count} values; publish each in its own step of a txn`;
}

export const GROUP_EXCLUDES_REPLACE =
  'a job with a group cannot be replaced; omit replace, or remove the job and publish it again';

function findLabelConflict(args: Parsed, version: number): string | null {
  const { values, keys, groups, group, replace, key, unique, once } = args;
  const updatesSchedule = args['repeat'] !== null && hasFeature(version, 'scheduleUpdates');
  if (replace && !updatesSchedule && (group ?? groups) !== null) return GROUP_EXCLUDES_REPLACE;
  if (group !== null && groups !== null) return 'set either group or groups, not both';
  if (keys !== null && (key ?? unique ?? once) !== null)
    return 'keys excludes key, unique and once; publish such a job by itself';
  for (const name of ['keys', 'groups']) {
    if (args[name] === null || lengthOf(args[name]) === lengthOf(values)) continue;
    return `${name} has ${lengthOf(args[name])} items, but values has ${lengthOf(values)}; give a string or nil for each value`;
  }
  return null;
}

function findReleaseConflict({ as, delay }: Parsed, version: number): string | null {
  if (!delay || as === 'retry' || as === 'interrupted') return null;
  if (as === 'unused' && hasFeature(version, 'unusedDelay')) return null;
  return 'delay applies only to a retry; omit it, or set as to "retry"';
}

function findResultConflict({ ids, results }: Parsed): string | null {
  const unused = new Set(ids as readonly number[]);
  const extra = (results as readonly JobResult[]).find(({ id }) => !unused.delete(id));
  if (extra === undefined) return null;
  return `the result of job ${extra.id} is a duplicate, or ids lacks that job; give at most one result for each acknowledged job`;
}

/** Returns the error message for the encoded progress of a job, or null. */
export function findProgressProblem({ bytes }: Raw): string | null {
  if (bytes.length <= PROGRESS_BYTES_MAX) return null;
  return `the progress has ${bytes.length} bytes, but the limit is ${PROGRESS_BYTES_MAX}; report a smaller value, such as a percentage`;
}

const COMPLETED_BY_GROUP = 'completed jobs cannot be selected by group; omit group or state';

function findPurgeConflict(args: Parsed, version: number): string | null {
  const { after, keepRepeating, group, state } = args;
  if (group !== null && state === 'completed') return COMPLETED_BY_GROUP;
  if (after === null || keepRepeating || hasFeature(version, 'groupIndex')) return null;
  return 'after continues a purge that keeps repeating jobs; set keepRepeating';
}

function findListingConflict(args: Parsed): string | null {
  const { state, repeating, reverse, offset, group, newestFirst } = args;
  if (group !== null) {
    if (state === 'completed') return COMPLETED_BY_GROUP;
    if (!repeating && !reverse && !offset && !newestFirst) return null;
    return 'a group is listed in order; omit repeating, reverse, newestFirst and offset';
  }
  if (repeating && (reverse || offset))
    return 'reverse and offset apply only to a state; omit them, or set state instead of repeating';
  if (repeating) return state === null ? null : 'set either state or repeating, not both';
  if (state !== null) return null;
  return `argument state is missing; state must be one of ${JOB_STATES.join(', ')}, unless repeating is true`;
}

function findOrderConflict({ newestFirst, state, reverse }: Parsed): string | null {
  if (!newestFirst || (state === 'dead' && !reverse)) return null;
  return 'newestFirst orders dead letters by their failure; set state to "dead", and omit reverse';
}

function findCursorProblem({ after }: Parsed): string | null {
  if (typeof after !== 'string' || CURSOR.test(after)) return null;
  return `after must be the field next of the previous page, not ${quote(after)}`;
}

function findSelectorConflict(name: string, args: Parsed): string | null {
  if (args[name] === null) return args['key'] ? null : `argument ${name} is missing; set it or key`;
  return args['key'] ? `set either ${name} or key, not both` : null;
}

/** Returns the error message for the fields of `repeat`, or null. */
export function findRepeatConflict({ cron, timeZone, every }: Parsed): string | null {
  if ((cron === null) === (every === null)) return 'set either cron or every';
  return every !== null && timeZone !== null ? 'timeZone applies only to cron; omit it' : null;
}

function lengthOf(list: unknown): number {
  return (list as readonly unknown[] | null)?.length ?? 0;
}
