import {
  ConfigError,
  InvariantViolation,
  StorageError,
  TransportError,
} from '../../util/errors.ts';
import { Line, type LineClock, type LinePort } from './channel.ts';

/** What one end of a line does when the other says so, by name. What returns a promise is a question. */
export type End = Readonly<Record<string, (said: never) => unknown>>;

/** Something that is said to `There`, as plain data. What is asked has an `id`, and gets a `Return` with that. */
export type Letter<There extends End> =
  | {
      readonly [Name in string & keyof There]: Parameters<There[Name]> extends []
        ? { readonly name: Name }
        : { readonly name: Name; readonly said: Parameters<There[Name]>[0] };
    }[string & keyof There]
  | Return;

type Return = { readonly id: number; readonly value?: unknown; readonly fault?: Fault };
type Question = {
  /** Of what there is at that end; or the number of the question that had a function with it. */
  readonly name: string | number;
  readonly said?: unknown;
  readonly id?: number;
  /** It has one with it, that can be called until it is answered. */
  readonly isLending?: boolean;
};

type Waiting = {
  readonly resolve: (value: unknown) => void;
  readonly reject: (reason: unknown) => void;
  /** What went with the question, if that was a function. */
  readonly lent: unknown;
};

/**
 * A line of which this end does what the other one says, and asks it. What is thrown there is thrown here, as the error
 * it is. A function that goes with a question is called here.
 */
export class Calls<There extends End> extends Line<Letter<There>> {
  readonly #here: End;
  readonly #waiting = new Map<number, Waiting>();
  #last = 0;
  /** Why the other end answers no more. */
  #end: { readonly reason: unknown } | null = null;

  constructor(port: LinePort, clock: LineClock, here: End) {
    super(port, clock, (letter) => this.#take(letter));
    this.#here = here;
  }

  ask<Name extends string & keyof There>(
    name: Name,
    ...[said]: Parameters<There[Name]>
  ): ReturnType<There[Name]> {
    return this.#ask(name, said) as ReturnType<There[Name]>;
  }

  #ask(name: string | number, said: unknown): Promise<unknown> {
    this.#last += 1;
    const id = this.#last;
    const answer = new Promise((resolve, reject) => {
      if (this.#end) reject(this.#end.reason);
      else this.#waiting.set(id, { resolve, reject, lent: said });
    });
    const isLending = typeof said === 'function';
    const question: Question = isLending ? { name, id, isLending } : { name, said, id };
    this.send(question as Letter<There>);
    return answer;
  }

  /** The other end is gone: whoever waits for it, or asks it from now on, hears why. */
  end(reason: unknown): void {
    this.#end ??= { reason };
    for (const { reject } of this.#waiting.values()) reject(reason);
    this.#waiting.clear();
  }

  #take(letter: Question | Return): void {
    if (!('name' in letter)) return this.#onReturn(letter);
    const { name, id, isLending } = letter;
    const said = isLending ? (more: unknown) => this.#ask(id as number, more) : letter.said;
    const work = typeof name === 'string' ? this.#here[name] : this.#waiting.get(name)?.lent;
    const act = () => (work as End[string])(said as never);
    if (id === undefined) return void act();
    (async () => act())().then(
      (value) => this.send({ id, value }),
      (reason: unknown) => this.send({ id, fault: packFault(reason) }),
    );
  }

  #onReturn({ id, value, fault }: Return): void {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (fault) waiting?.reject(unpackFault(fault));
    else waiting?.resolve(value);
  }
}

/** Errors that keep their kind on the way to another thread; all others arrive as those of Node itself. */
const FAMILIES = { ConfigError, InvariantViolation, StorageError, TransportError };

/** An error as it travels. A clone has message, stack and cause, and what else it had is `own`. */
export type Fault = { readonly error: Error; readonly own: object };

export function packFault(reason: unknown): Fault {
  const error = reason instanceof Error ? reason : new Error(String(reason));
  return { error, own: error.name in FAMILIES ? { ...error } : {} };
}

export function unpackFault({ error, own }: Fault): Error {
  const family = FAMILIES[(own as Error).name as keyof typeof FAMILIES];
  return Object.assign(family ? Object.setPrototypeOf(error, family.prototype) : error, own);
}
