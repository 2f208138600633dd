import test from 'ava';
import { checkArgument } from '../../../lib/client/calls/validate.ts';
import { parseArguments } from '../../../lib/protocol/client/arguments.ts';
import { excludeRemoval, type FieldSpec } from '../../../lib/protocol/client/field-spec.ts';
import type { Argument } from '../../../lib/protocol/client/operations.ts';
import { JOB_OPTIONS, QUEUE_SETTINGS } from '../../../lib/protocol/client/queue-fields.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { type Field, scanFields } from '../../../lib/protocol/msgpack/scan.ts';
import { Span } from '../../../lib/protocol/msgpack/span.ts';

const CONTEXT = { isArriving: true, valueBytesMax: 1024, version: Number.MAX_SAFE_INTEGER };

/** Returns whether the parser of a node accepts a value for an argument. */
function isParsed(value: unknown, setting: Argument): boolean {
  const fields = scanFields(Span.of(pack({ setting: value }))) as readonly Field[];
  try {
    return parseArguments(CONTEXT, fields, { setting }).setting !== null;
  } catch {
    return false;
  }
}

test('each queue setting and job option has a flag with a description', (t) => {
  const hasFlag = ({ flag, help, fields }: FieldSpec): boolean =>
    fields ? Object.values(fields).every(hasFlag) : Boolean(flag && help);
  for (const [name, row] of [QUEUE_SETTINGS, JOB_OPTIONS].flatMap(Object.entries<FieldSpec>))
    t.true(hasFlag(row), name);
});

test('the client and a node accept the removal value of each setting', (t) => {
  const queueName: Argument = { type: 'queue', optional: true, removal: '' };
  for (const [name, setting] of Object.entries<Argument>({ ...QUEUE_SETTINGS, queueName })) {
    if (setting.removal === undefined) continue;
    const check = (argument: Argument) => checkArgument('op', name, setting.removal, argument);
    t.true(isParsed(setting.removal, setting), name);
    t.notThrows(() => check(setting), name);
    if (setting.fields) continue;
    t.false(isParsed(setting.removal, excludeRemoval(setting)), name);
    t.throws(() => check(excludeRemoval(setting)), { message: /must be/ });
  }
});
