import { OPERATIONS, type OperationName } from '../../protocol/client/operations.ts';
import { RELAYED } from '../common/internal-options.ts';
import type * as Op from '../common/operations.ts';
import {
  type Arguments,
  invalidValue,
  NO_OPTIONS,
  type RawRequestOptions,
  type RequestOptions,
  type Result,
  type SubmitOptions,
} from '../common/request.ts';
import type { Coordinator } from '../requests/coordinator.ts';
import type { CallOrder } from '../requests/order/call-order.ts';
import { type CasRequests, casByValue, expectsContainer } from './cas-by-value.ts';
import { Deadline } from './deadline.ts';
import { deleteInParts, rethrowWithRemedy } from './delete-range.ts';
import { isUnlimitedListing, readListing } from './listing.ts';
import { readAll } from './read-all.ts';
import { renameStepTimes, renameTimes } from './ttl.ts';
import { type ChangeFunction, createUpdateRequests, Updater } from './update.ts';
import {
  checkArgument,
  checkCall,
  checkOptions,
  checkRawArguments,
  listOptions,
  REQUEST_OPTIONS,
} from './validate.ts';

const BUILT_IN: RawRequestOptions = { builtIn: true };
const RAW_OPTIONS = [...REQUEST_OPTIONS, 'builtIn'];
const IN_PARTS_OPTIONS = ['all', 'atomic', ...REQUEST_OPTIONS];
const READ_ALL_OPTIONS = ['prefix', 'read', 'atLeast', ...REQUEST_OPTIONS];

/** Turns the calls of the client's methods into requests. Each call is validated first. */
export class Calls {
  readonly order: CallOrder;
  readonly #coordinator: Coordinator;
  readonly #updater: Updater;
  /** Sends a request of the key-value database whose arguments are already valid. */
  readonly send = (op: string, args: Arguments, options: RequestOptions): Promise<Result> =>
    this.#coordinator.submit(op, args, {
      timeoutMs: options.timeoutMs,
      signal: options.signal,
      builtIn: true,
    });

  /** Like `send`, for a write that may belong to a chain. */
  readonly sendChained = (op: string, args: Arguments, options: SubmitOptions): Promise<Result> =>
    this.#coordinator.submit(op, args, { ...options, builtIn: true });

  constructor(coordinator: Coordinator) {
    this.#updater = new Updater(coordinator.platform.random);
    this.#coordinator = coordinator;
    this.order = coordinator.dispatcher.lifecycle.order;
  }

  /** Returns a `send` for the requests of a call that keeps its order as a whole. */
  sendAs(part: NonNullable<SubmitOptions['part']>): Calls['send'] {
    return (op, args, { timeoutMs, signal }) =>
      this.#coordinator.submit(op, args, { timeoutMs, signal, builtIn: true, part });
  }

  /** Sends one request. `options` may include optional arguments of the operation. */
  call(op: OperationName, args: Arguments, options: object & RequestOptions): Promise<Result> {
    try {
      const wireArgs = prepareCall(op, args, options);
      return options === NO_OPTIONS
        ? this.#coordinator.submit(op, wireArgs, BUILT_IN)
        : this.send(op, wireArgs, options);
    } catch (reason) {
      return Promise.reject(reason);
    }
  }

  request(op: string, args: Arguments, options: SubmitOptions): Promise<Result> {
    try {
      if (options !== NO_OPTIONS && !options?.[RELAYED])
        checkOptions(String(op), options, RAW_OPTIONS);
      checkRawArguments(op, args, options.builtIn === true);
      return this.#coordinator.submit(op, args, options);
    } catch (reason) {
      return Promise.reject(reason);
    }
  }

  cas<Value>(
    key: string,
    expect: Op.Expect,
    value: unknown,
    options: RequestOptions,
  ): Promise<Op.CasResult<Value>> {
    if (expectsContainer(expect)) return this.#casByValue(key, expect, value, options);
    return this.call('cas', { key, expect, value }, options) as Promise<Op.CasResult<Value>>;
  }

  async #casByValue<Value>(
    key: string,
    expect: { readonly value: unknown },
    value: unknown,
    options: RequestOptions,
  ): Promise<Op.CasResult<Value>> {
    const args = prepareCall('cas', { key, expect, value }, options);
    const deadline = this.deadline('cas', options);
    return await this.order.during('cas', args, (position) => {
      const send = <T>(op: string, fields: Arguments, isLast = false) =>
        this.sendAs({ position, isLast })(op, fields, deadline.requestOptions()) as Promise<T>;
      const requests: CasRequests<Value> = {
        cas: (expect, value, isLast) => send('cas', { ...args, expect, value }, isLast),
        isFollowed: () => position?.isFollowed === true,
        get: () => send('get', { key }),
        onConflict: () => deadline.onConflict(key),
      };
      return casByValue(requests, expect, value);
    });
  }

  async update<Value>(
    key: string,
    change: ChangeFunction<Value>,
    options: RequestOptions,
  ): Promise<Value | undefined> {
    const { key: _, ...fields } = prepareCall('cas', { key }, options);
    if (typeof change !== 'function')
      throw invalidValue('update', 'change must be a function', change);
    const deadline = this.deadline('update', options);
    const requests = createUpdateRequests<Value>(this.send, key, fields, deadline);
    return await this.#updater.update(key, change, requests, deadline);
  }

  /** Sends a listing. Each page has the whole timeout, so that the size of the result does not make it fail. */
  async list(op: OperationName, args: Arguments, options: RequestOptions): Promise<Result> {
    const query = prepareCall(op, args, options);
    const request = (op: string, args: Arguments) => this.send(op, args, options);
    return await (isUnlimitedListing(op, query)
      ? readListing(request, op, query)
      : request(op, query));
  }

  async readAll(options: Op.ReadAllOptions & RequestOptions): Promise<Op.ReadAllResult> {
    checkOptions('readAll', options, READ_ALL_OPTIONS);
    const { timeoutMs, signal, prefix = '', ...readOptions } = options;
    checkArgument('readAll', 'prefix', prefix, OPERATIONS.range.args.prefix);
    const query = prepareCall('range', { prefix }, readOptions);
    const deadline = this.deadline('readAll', options);
    const request = (op: string, args: Arguments) => this.send(op, args, deadline.requestOptions());
    const { entries, at } = await readAll(request, query);
    return { entries, at };
  }

  async deleteRange(
    bounds: Arguments,
    options: Op.DeleteRangeOptions & RequestOptions,
  ): Promise<Op.DeleteRangeResult> {
    const op = 'delete.range';
    const isAtomic = options?.atomic !== false;
    checkOptions(op, options, isAtomic ? [...listOptions(op), 'atomic'] : IN_PARTS_OPTIONS);
    const { atomic, ...others } = options;
    checkArgument(op, 'atomic', atomic ?? true, OPERATIONS[op].args.all);
    const args = prepareCall(op, bounds, others);
    if (isAtomic) {
      const request = this.send(op, args, options) as Promise<Op.DeleteRangeResult>;
      return await request.catch((reason) => rethrowWithRemedy(reason, 'pass { atomic: false }'));
    }
    const deadline = this.deadline(op, options);
    return await this.order.during(op, args, (position) => {
      // The listing only chooses the size of a part, so it need not wait for earlier writes.
      const send = (op: string) => (op === 'range' ? this.send : this.sendAs({ position }));
      return deleteInParts((op, args) => send(op)(op, args, deadline.requestOptions()), args);
    });
  }

  /** Reads a whole listing within one deadline. */
  async listAll(op: OperationName, options: RequestOptions): Promise<Result> {
    const args = prepareCall(op, {}, options);
    const deadline = this.deadline(op, options);
    const request = (op: string, args: Arguments) => this.send(op, args, deadline.requestOptions());
    return await readListing(request, op, args);
  }

  /** Starts the deadline of a call that makes several requests. */
  deadline(op: string, { timeoutMs, signal }: RequestOptions): Deadline {
    const { clock, settings } = this.#coordinator;
    return new Deadline(clock, op, {
      timeoutMs: timeoutMs ?? settings.timeoutMs ?? undefined,
      signal,
    });
  }
}

/**
 * Validates a call, and returns the arguments of its request.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function prepareCall(op: OperationName, args: Arguments, options: object): Arguments {
  checkCall(op, args, options);
  const own = op === 'txn' ? renameStepTimes(args) : args;
  if (options === NO_OPTIONS && !('ttlMs' in own)) return own;
  const merged: Record<string, unknown> = { ...own };
  for (const [name, value] of Object.entries(options)) {
    // An option that is null must not cancel a positional argument, such as a bound.
    const isUnset = value === undefined || (value === null && name in own);
    if (!isUnset && !REQUEST_OPTIONS.includes(name)) merged[name] = value;
  }
  return renameTimes(op, merged);
}
