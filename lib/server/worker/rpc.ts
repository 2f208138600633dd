import {
  ConfigError,
  IdentityError,
  InvariantViolation,
  StorageError,
  TransportError,
  UnsupportedValueError,
} from '../../util/errors.ts';
import { type ChannelClock, type ChannelPort, WorkerChannel } from './channel.ts';

/** The methods that one side offers. A method that returns a promise can be used with `call`. */
export type RpcMethods = Readonly<Record<string, (payload: never) => unknown>>;

/** A message to the `Remote` side: a method invocation, or the response to one of its calls. */
export type RpcMessage<Remote extends RpcMethods> =
  | {
      readonly [Name in string & keyof Remote]: Parameters<Remote[Name]> extends []
        ? { readonly name: Name }
        : { readonly name: Name; readonly payload: Parameters<Remote[Name]>[0] };
    }[string & keyof Remote]
  | RpcResponse;

type RpcResponse = {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: SerializedError;
};
type RpcRequest = {
  /** The method name, or the ID of the call whose callback is being invoked. */
  readonly name: string | number;
  readonly payload?: unknown;
  readonly id?: number;
  /** True if the argument is a callback, which can be invoked until the call returns. */
  readonly hasCallback?: boolean;
};

type PendingCall = PromiseWithResolvers<unknown> & {
  /** The call's argument, which is kept in case it is a callback. */
  readonly argument: unknown;
};

/**
 * Adds remote procedure calls to a `WorkerChannel`. An error thrown on the remote side is rethrown
 * here with its class intact. A function passed as an argument runs on the caller's side.
 */
export class RpcChannel<Remote extends RpcMethods> extends WorkerChannel<RpcMessage<Remote>> {
  readonly #methods: RpcMethods;
  readonly #pendingCalls = new Map<number, PendingCall>();
  #lastId = 0;
  /** Set once the remote side is gone. */
  #closed: { readonly reason: unknown } | null = null;

  constructor(port: ChannelPort, clock: ChannelClock, methods: RpcMethods) {
    super(port, clock, (message) => this.#onMessage(message));
    this.#methods = methods;
  }

  call<Name extends string & keyof Remote>(
    name: Name,
    ...[payload]: Parameters<Remote[Name]>
  ): ReturnType<Remote[Name]> {
    return this.#call(name, payload) as ReturnType<Remote[Name]>;
  }

  #call(name: string | number, payload: unknown): Promise<unknown> {
    this.#lastId += 1;
    const id = this.#lastId;
    const response = Promise.withResolvers<unknown>();
    if (this.#closed) response.reject(this.#closed.reason);
    else this.#pendingCalls.set(id, { ...response, argument: payload });
    const hasCallback = typeof payload === 'function';
    const request: RpcRequest = hasCallback ? { name, id, hasCallback } : { name, payload, id };
    this.send(request as RpcMessage<Remote>);
    return response.promise;
  }

  /** Rejects all pending and future calls with `reason`, because the remote side is gone. */
  close(reason: unknown): void {
    this.#closed ??= { reason };
    for (const { reject } of this.#pendingCalls.values()) reject(reason);
    this.#pendingCalls.clear();
  }

  #onMessage(message: RpcRequest | RpcResponse): void {
    if (!('name' in message)) return this.#onResponse(message);
    const { name, id, hasCallback } = message;
    const payload = hasCallback
      ? (value: unknown) => this.#call(id as number, value)
      : message.payload;
    const method =
      typeof name === 'string' ? this.#methods[name] : this.#pendingCalls.get(name)?.argument;
    const invoke = () => (method as RpcMethods[string])(payload as never);
    if (id === undefined) return void invoke();
    (async () => invoke())().then(
      (value) => this.send({ id, value }),
      (reason: unknown) => this.send({ id, error: serializeError(reason) }),
    );
  }

  #onResponse({ id, value, error }: RpcResponse): void {
    const call = this.#pendingCalls.get(id);
    this.#pendingCalls.delete(id);
    if (error) call?.reject(deserializeError(error));
    else call?.resolve(value);
  }
}

/** The error classes that survive serialization. Others arrive as built-in errors. */
const ERROR_CLASSES = {
  ConfigError,
  IdentityError,
  InvariantViolation,
  StorageError,
  TransportError,
  UnsupportedValueError,
};

/** An error in transit. Structured cloning keeps only the message, stack and cause of `error`. */
export type SerializedError = {
  readonly error: Error;
  readonly properties: object;
  /** The code of the system error that caused it, such as EADDRINUSE. */
  readonly causeCode?: string;
};

export function serializeError(reason: unknown): SerializedError {
  const error = reason instanceof Error ? reason : new Error(String(reason));
  const properties = error.name in ERROR_CLASSES ? { ...error } : {};
  const causeCode = error.cause instanceof Error && (error.cause as NodeJS.ErrnoException).code;
  return { error, properties, ...(typeof causeCode === 'string' && { causeCode }) };
}

export function deserializeError({ error, properties, causeCode }: SerializedError): Error {
  const errorClass = ERROR_CLASSES[(properties as Error).name as keyof typeof ERROR_CLASSES];
  if (causeCode !== undefined) Object.assign(error.cause as Error, { code: causeCode });
  return Object.assign(
    errorClass ? Object.setPrototypeOf(error, errorClass.prototype) : error,
    properties,
  );
}
