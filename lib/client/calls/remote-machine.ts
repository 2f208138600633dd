import type { Machine } from '../../machine/definition.ts';
import { decodeResult, encodeInput, type Fields } from '../../machine/messages.ts';
import { RaftmqError } from '../common/error.ts';
import {
  type Arguments,
  clientError,
  invalidValue,
  type RawRequestOptions,
  type RequestOptions,
  type Result,
} from '../common/request.ts';
import { checkOptions } from './validate.ts';

/** The options of a call to a machine's command. */
export type CommandOptions = RequestOptions & {
  /**
   * An idempotency key. For one hour, a call of the same command with the same key returns the first
   * result instead of running again, whichever process makes it. A rejected command runs
   * again.
   */
  readonly once?: string | undefined;
  /** Rejects the command with `STALE_TERM` unless it is logged in this term. */
  readonly term?: number | undefined;
};

/** The options of a call to a machine's query. */
export type QueryOptions = RequestOptions & {
  /** @default 'linearizable' */
  readonly read?: 'linearizable' | 'lease' | 'stale' | undefined;
};

type Calls<Handlers, Options> = {
  readonly [Name in keyof Handlers]: Handlers[Name] extends (
    state: never,
    ...rest: infer Rest
  ) => infer Returned
    ? (...args: [...InputOf<Rest>, options?: Options]) => Promise<Returned>
    : never;
};
type InputOf<Rest extends readonly unknown[]> = Rest extends readonly []
  ? [input?: undefined]
  : undefined extends Rest[0]
    ? [input?: Rest[0]]
    : [input: Rest[0]];

/** The commands and queries of a machine, as functions that return promises. */
export type Remote<Commands, Queries> = {
  /** Each command takes effect once, however often the library has to retry it. */
  readonly commands: Calls<Commands, CommandOptions>;
  readonly queries: Calls<Queries, QueryOptions>;
};

/** The `Remote` for the type of a machine. */
export type RemoteOf<Definition> =
  Definition extends Machine<infer _, infer Commands, infer Queries>
    ? Remote<Commands, Queries>
    : Remote<UntypedHandlers, UntypedHandlers>;
type UntypedHandlers = Record<string, (state: never, input: unknown) => unknown>;

type Send = (op: string, args: Arguments, options: RawRequestOptions) => Promise<Result>;
type Call = (input?: unknown, options?: CommandOptions & QueryOptions) => Promise<unknown>;

const OPTION_NAMES = {
  call: ['timeoutMs', 'signal', 'once', 'term'],
  query: ['timeoutMs', 'signal', 'read'],
};
const DEFAULT_OPTIONS = { builtIn: true } as const;

/** Returns the calls of the machine with this name. The cluster rejects names that it lacks. */
export function createRemote<Definition>(machine: string, send: Send): RemoteOf<Definition> {
  if (typeof machine !== 'string' || machine === '')
    throw invalidValue('machine', 'the name must be a non-empty string', machine);
  const [commands, queries] = (['call', 'query'] as const).map((op) => {
    const calls = new Map<string, Call>();
    const get = (_: object, name: string | symbol): Call | undefined => {
      // `await` and `JSON.stringify` look for these methods on any object.
      if (typeof name === 'symbol' || name === 'then' || name === 'toJSON') return undefined;
      return calls.getOrInsertComputed(name, () => createCall(op, machine, name, send));
    };
    return new Proxy({}, { get });
  });
  return { commands, queries } as RemoteOf<Definition>;
}

function createCall(op: 'call' | 'query', machine: string, name: string, send: Send): Call {
  return async (input, options) => {
    let args: Arguments;
    try {
      args = { machine, name, ...encodeInput(input) };
    } catch (error) {
      throw clientError(op, 'BAD_REQUEST', `${name}: ${(error as Error).message}`);
    }
    let sendOptions: RawRequestOptions = DEFAULT_OPTIONS;
    if (options !== undefined) {
      checkOptions(op, options, OPTION_NAMES[op]);
      const { timeoutMs, signal, ...fields } = options;
      args = { ...args, ...fields };
      sendOptions = { builtIn: true, timeoutMs, signal };
    }
    try {
      return decodeResult(await send(op, args, sendOptions));
    } catch (error) {
      // A `check` has thrown a `Rejection`.
      const reply: Fields =
        error instanceof RaftmqError && error.outcome === 'rejected' ? error.reply : {};
      if (reply['rejected'] !== undefined) decodeResult(reply);
      throw error;
    }
  };
}
