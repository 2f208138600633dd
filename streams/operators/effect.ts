import {
  type MonoTypeOperatorFunction,
  Observable,
  type Observer,
  type OperatorFunction,
  type Subscriber,
  Subscription,
} from 'rxjs';

/**
 * Calls `action` with each value and emits nothing; use it where a pipeline ends. It is much
 * cheaper per value than `tap` followed by `ignoreElements`.
 *
 * An error thrown by `action` fails the stream, which stops the node. In a plain subscriber, the
 * error would only be reported.
 */
export function effect<T>(action: (value: T) => void): OperatorFunction<T, never> {
  return (source) =>
    new Observable((subscriber) => source.subscribe(new Effect(action, subscriber)));
}

/**
 * The observer behind `effect`. It extends `Subscription` because RxJS 7 wraps any other observer
 * in two more objects, which adds calls to every value.
 */
class Effect<T> extends Subscription implements Observer<T> {
  readonly #action: (value: T) => void;
  readonly #downstream: Subscriber<never>;
  #isStopped = false;

  constructor(action: (value: T) => void, downstream: Subscriber<never>) {
    super();
    this.#action = action;
    this.#downstream = downstream;
    downstream.add(this);
  }

  next(value: T): void {
    if (this.#isStopped || this.closed) return;
    try {
      this.#action(value);
    } catch (reason) {
      this.error(reason);
    }
  }

  error(reason: unknown): void {
    this.#stop(() => this.#downstream.error(reason));
  }

  complete(): void {
    this.#stop(() => this.#downstream.complete());
  }

  #stop(notify: () => void): void {
    if (this.#isStopped || this.closed) return;
    this.#isStopped = true;
    try {
      notify();
    } finally {
      this.unsubscribe();
    }
  }
}

/**
 * Creates a pipeline stage. On subscription, `setUp` receives the subscriber to which the stage
 * emits, and returns the stage's effects. The stage ends when those effects complete or fail.
 */
export function stage<T>(setUp: (out: Subscriber<T>) => Observable<never>): Observable<T> {
  return new Observable((out) => setUp(out).subscribe(out));
}

/**
 * Completes when `other` completes. Unlike `takeUntil`, it subscribes to its source first, which
 * preserves the order of the source's effects.
 */
export function untilComplete<T>(other: Observable<unknown>): MonoTypeOperatorFunction<T> {
  return (source) =>
    new Observable((subscriber) => {
      subscriber.add(source.subscribe(subscriber));
      subscriber.add(
        other.subscribe({
          error: (reason: unknown) => subscriber.error(reason),
          complete: () => subscriber.complete(),
        }),
      );
    });
}
