/**
 * Compares the documented types of queues with the tables in lib/protocol/client/queue-fields.ts.
 * Those types are written out for their doc comments. A compiler error here names the field that differs.
 */

import type { RepeatOptions, TxnOp } from '../../../lib/client/common/operations.ts';
import type { RequestOptions } from '../../../lib/client/common/request.ts';
import type { DeliveredJob } from '../../../lib/client/features/queues/delivered-job.ts';
import type { Queue } from '../../../lib/client/features/queues/queue.ts';
import type * as Types from '../../../lib/client/features/queues/types.ts';
import type { PlainJob } from '../../../lib/protocol/client/fast-jobs.ts';
import type { FieldTable, ValueOf } from '../../../lib/protocol/client/field-spec.ts';
import type * as Fields from '../../../lib/protocol/client/queue-fields.ts';

/** Compiles only if `Names` is empty. Otherwise the compiler's error lists the names. */
type AssertNone<Names extends never> = Names;

/** Describes each field by its type and by whether it is optional. An explicit `undefined` is ignored. */
type Outline<T> = T extends object
  ? {
      [Name in keyof T]-?: [
        Outline<Exclude<T[Name], undefined>>,
        object extends Pick<T, Name> ? 'optional' : 'required',
      ];
    }
  : T;

type IsSame<A, B> = [A, B] extends [B, A] ? true : false;

/** The names of the fields that only one of two object types has, or that they declare differently. */
type Mismatches<A, B> = {
  [Name in keyof A | keyof B]: Name extends keyof A & keyof B
    ? IsSame<Outline<Pick<A, Name>>, Outline<Pick<B, Name>>> extends true
      ? never
      : Name
    : Name;
}[keyof A | keyof B];

type LibraryTypes = Omit<Fields.QueueFieldTypes<unknown>, 'repeat'> & { repeat: RepeatOptions };

/** The rows of a table that match `Column`, by their names in the library. */
type Rows<Table extends FieldTable, Column = unknown> = {
  [Name in keyof Table as Table[Name] extends Column
    ? Table[Name] extends { libraryName: infer Renamed extends string }
      ? Renamed
      : Name
    : never]: ValueOf<
    Table[Name],
    LibraryTypes,
    Table[Name] extends { fields: infer Nested extends FieldTable } ? Result<Nested> : string
  >;
};

/** A result of the library has the fields that are always set, and those that have a default. */
type Result<Table extends FieldTable> = Partial<Rows<Table>> &
  Rows<Table, { isAlwaysSet: true } | { defaultValue: unknown }>;

type Settings = Rows<typeof Fields.QUEUE_SETTINGS>;
type Removable = keyof Rows<typeof Fields.QUEUE_SETTINGS, { removal: unknown }>;
type Changes = {
  [Name in keyof Settings]?: Settings[Name] | (Name extends Removable ? null : never);
};
type Options = Partial<Omit<Rows<typeof Fields.JOB_OPTIONS>, 'at'>> & { at?: Date | number };
type PublishStep = Omit<Extract<TxnOp, { op: 'queue.publish' }>, 'op' | 'queue' | 'values'>;
/** A worker reports `crashes` through `onError` instead. */
type JobFields = Omit<Result<typeof Fields.TAKEN_JOB>, 'crashes'> & {
  delivery: number;
  maxAttempts: number;
};
type JobControls = 'signal' | 'ack' | 'progress' | 'retry' | 'snooze' | 'fail';

export type DocumentedTypeChecks = [
  AssertNone<Mismatches<Types.QueueSettings, Result<typeof Fields.QUEUE_SETTINGS>>>,
  AssertNone<Mismatches<Parameters<Queue['configure']>[0], Changes>>,
  AssertNone<Mismatches<Types.QueueInfo, Result<typeof Fields.QUEUE_SUMMARY>>>,
  AssertNone<Mismatches<Omit<Types.PublishOptions, keyof RequestOptions>, Options>>,
  AssertNone<Mismatches<PublishStep, Options>>,
  AssertNone<Mismatches<Omit<Types.Job, JobControls>, JobFields>>,
  AssertNone<Exclude<keyof JobFields, keyof DeliveredJob>>,
  AssertNone<Mismatches<Types.JobRecord, Result<typeof Fields.JOB_RECORD>>>,
  AssertNone<Mismatches<Types.DeadLetter, Result<typeof Fields.DEAD_LETTER>>>,
];

/** The fields for which `isPlain` (lib/server/parked/take-replies.ts) avoids the fast encoder, which would drop them. */
type SlowFields = 'tickAt' | 'maxAttempts' | 'crashes';
/** The options that `OutgoingJob.canShareStep` compares, and those that imply `isOrdered`. Jobs that share a step get the same options. */
type StepOptions = 'delay' | 'at' | 'priority' | 'maxAttempts';
type KeyOptions = 'once' | 'unique' | 'key' | 'replace' | 'repeat' | 'group';

/** The hot paths name each field for speed. If a check fails, handle the new field there, and then list it above. */
export type HotPathChecks = [
  AssertNone<Exclude<keyof Fields.TakenJob, keyof PlainJob | SlowFields>>,
  AssertNone<Exclude<keyof Fields.WireOptions, StepOptions | KeyOptions>>,
];
