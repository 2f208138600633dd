import {
  ConfigError,
  InvariantViolation,
  StorageError,
  TransportError,
} from '../../util/errors.ts';
import { type ChannelClock, type ChannelPort, WorkerChannel } from './channel.ts';

/** What one end of a line does when the other says so, by name. What returns a promise is a question. */
export type RpcMethods = Readonly<Record<string, (payload: never) => unknown>>;

/** Something that is said to `There`, as plain data. What is asked has an `id`, and gets a `Return` with that. */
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
  /** Of what there is at that end; or the number of the question that had a function with it. */
  readonly name: string | number;
  readonly payload?: unknown;
  readonly id?: number;
  /** It has one with it, that can be called until it is answered. */
  readonly hasCallback?: boolean;
};

type PendingCall = {
  readonly resolve: (value: unknown) => void;
  readonly reject: (reason: unknown) => void;
  /** What went with the question, if that was a function. */
  readonly argument: unknown;
};

/**
 * A line of which this end does what the other one says, and asks it. What is thrown there is thrown here, as the error
 * it is. A function that goes with a question is called here.
 */
export class RpcChannel<Remote extends RpcMethods> extends WorkerChannel<RpcMessage<Remote>> {
  readonly #methods: RpcMethods;
  readonly #pendingCalls = new Map<number, PendingCall>();
  #lastId = 0;
  /** Why the other end answers no more. */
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
    const response = new Promise((resolve, reject) => {
      if (this.#closed) reject(this.#closed.reason);
      else this.#pendingCalls.set(id, { resolve, reject, argument: payload });
    });
    const hasCallback = typeof payload === 'function';
    const request: RpcRequest = hasCallback ? { name, id, hasCallback } : { name, payload, id };
    this.send(request as RpcMessage<Remote>);
    return response;
  }

  /** The other end is gone: whoever waits for it, or asks it from now on, hears why. */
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

/** Errors that keep their kind on the way to another thread; all others arrive as those of Node itself. */
const ERROR_CLASSES = { ConfigError, InvariantViolation, StorageError, TransportError };

/** An error as it travels. A clone has message, stack and cause, and what else it had is `own`. */
export type SerializedError = { readonly error: Error; readonly properties: object };

export function serializeError(reason: unknown): SerializedError {
  const error = reason instanceof Error ? reason : new Error(String(reason));
  return { error, properties: error.name in ERROR_CLASSES ? { ...error } : {} };
}

export function deserializeError({ error, properties }: SerializedError): Error {
  const errorClass = ERROR_CLASSES[(properties as Error).name as keyof typeof ERROR_CLASSES];
  return Object.assign(
    errorClass ? Object.setPrototypeOf(error, errorClass.prototype) : error,
    properties,
  );
}
