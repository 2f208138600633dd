import { type MonoTypeOperatorFunction, Observable, type OperatorFunction, Subscriber } from 'rxjs';

/**
 * Calls `action` with each value and emits nothing; use it where a pipeline ends.
 *
 * An error thrown by `action` fails the stream, which stops the node. In a plain subscriber, the
 * error would only be reported.
 */
export function effect<T>(action: (value: T) => void): OperatorFunction<T, never> {
  return (source) => new Observable((out) => source.subscribe(new EffectSubscriber(out, action)));
}

/** Does the work of `tap` and `ignoreElements` in one call instead of six. A write passes dozens of effects. */
class EffectSubscriber<T> extends Subscriber<T> {
  readonly #action: (value: T) => void;

  constructor(destination: Subscriber<never>, action: (value: T) => void) {
    super(destination);
    this.#action = action;
  }

  override next(value: T): void {
    if (this.isStopped) return;
    const { destination } = this;
    try {
      this.#action(value);
    } catch (reason) {
      destination.error(reason);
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

/** Lets an effect run until its source ends, if `shouldKeep` returns true when its stage ends. */
export function keepRunningIf(shouldKeep: () => boolean): MonoTypeOperatorFunction<never> {
  return (source) =>
    new Observable((out) => {
      const subscription = source.subscribe({
        error: (reason: unknown) => out.error(reason),
        complete: () => out.complete(),
      });
      return () => {
        if (!shouldKeep()) subscription.unsubscribe();
      };
    });
}
