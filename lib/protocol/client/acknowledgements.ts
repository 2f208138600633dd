/** Finds and rewrites the acknowledgements in a valid request, which may be a `txn`. */
import { pack } from '../msgpack/encode.ts';
import { type Field, findField, scanArray, scanFields } from '../msgpack/scan.ts';
import { Span } from '../msgpack/span.ts';
import { MESSAGE_DEPTH_MAX } from '../msgpack/walk.ts';
import { TXN_ITEMS_MAX } from './arguments.ts';
import { outlineSteps, parseCommand } from './command.ts';
import type { Step } from './operations.ts';
import { decodeRequest, type Request } from './request.ts';

export function acknowledges(request: Request): boolean {
  return request.op === 'queue.ack' || outlineSteps(request).some(({ op }) => op === 'queue.ack');
}

export function parseAcknowledgements(request: Request): readonly Step<'queue.ack'>[] {
  const command = parseCommand(request);
  if ('ok' in command) return [];
  const steps =
    command.op === 'txn' ? [...(command.then ?? []), ...(command.else ?? [])] : [command];
  return steps.filter((step) => step.op === 'queue.ack');
}

/** Returns the same request, except that its acknowledgements have `noRecord` instead of results. */
export function withoutRecords({ frame }: Request): Request {
  return decodeRequest(pack(rewrite(Span.of(frame))), undefined, true) as Request;
}

function rewrite(operation: Span): unknown {
  const fields = scanFields(operation, MESSAGE_DEPTH_MAX) as readonly Field[];
  const op = findField(fields, 'op')?.readName();
  if (op !== 'txn' && op !== 'queue.ack') return operation.toRaw();
  const entries = fields
    .filter(({ name, value }) => name !== 'results' && !value.isNil)
    .map(({ name, value }) => {
      if (name !== 'then' && name !== 'else') return [name, value.toRaw()];
      return [name, (scanArray(value, TXN_ITEMS_MAX) as readonly Span[]).map(rewrite)];
    });
  return { ...Object.fromEntries(entries), ...(op === 'queue.ack' && { noRecord: true }) };
}
