import { build, type Histogram } from 'hdr-histogram-js';
import type { connect } from '../../client/client.ts';
import { type Ask, type Drawn, makeValue, type Workload } from './workload.ts';

/** A request that failed is followed by the next one after so long: a refusal costs no time. */
const FAILED_PAUSE_MS = 10;
const MICROS = 1000;
const LONGEST_MICROS = 60_000_000;

/**
 * As many users as there are slots, each of whom asks, waits for the reply and asks again. Whoever
 * was answered in one trip round the event loop asks again in one message: a burst of replies makes
 * a burst of requests, and nothing ever waits for a batch to fill.
 */
export class ClosedLoop {
  /** Of requests that were carried out while measuring, in µs from sending to reading the reply. */
  readonly latencies: Histogram = build({ highestTrackableValue: LONGEST_MICROS });
  /** Of the whole run, warm-up included: how often each thing went wrong. */
  readonly failures = new Map<string, number>();
  /** Resolves once nothing is drawn any more and every request has been answered. */
  readonly drained: Promise<void>;
  isMeasuring = false;
  readonly #draw: () => Drawn | null;
  #target: Target | null = null;
  /** Of each slot: the request that is on its way, or -1, and when it was sent. */
  readonly #ids: Float64Array;
  readonly #sentAt: Float64Array;
  #generation = 0;
  readonly #answered: number[] = [];
  #busy = 0;
  #drain: () => void = () => {};

  /** @param draw the next request, or null if there are no more. */
  constructor(outstanding: number, draw: () => Drawn | null) {
    this.#draw = draw;
    this.#ids = new Float64Array(outstanding).fill(-1);
    this.#sentAt = new Float64Array(outstanding);
    this.drained = new Promise((resolve) => {
      this.#drain = resolve;
    });
  }

  /** @param target which tells `settle` of each request that is over. */
  start(target: Target): void {
    this.#target = target;
    this.#ask(Array.from(this.#ids.keys()));
  }

  /** What became of a request: to be called once for each. */
  readonly settle = (id: number, failure: string | null): void => {
    const slot = id % this.#ids.length;
    if (this.#ids[slot] !== id) return this.#fail('UNASKED');
    this.#ids[slot] = -1;
    this.#busy--;
    if (failure !== null) {
      this.#fail(failure);
      setTimeout(() => this.#ask([slot]), FAILED_PAUSE_MS);
      return;
    }
    if (this.isMeasuring) {
      const micros = (performance.now() - (this.#sentAt[slot] as number)) * MICROS;
      this.latencies.recordValue(Math.min(LONGEST_MICROS, Math.max(1, Math.round(micros))));
    }
    if (this.#answered.push(slot) === 1) setImmediate(() => this.#ask(this.#answered.splice(0)));
  };

  abandon(): void {
    for (let i = 0; i < this.#busy; i++) this.#fail('NO_REPLY');
  }

  #ask(slots: readonly number[]): void {
    const asks: Ask[] = [];
    const now = performance.now();
    this.#generation++;
    for (const slot of slots) {
      const drawn = this.#draw();
      if (drawn === null) break;
      const id = this.#generation * this.#ids.length + slot;
      this.#ids[slot] = id;
      this.#sentAt[slot] = now;
      const { op, key } = drawn;
      asks.push({ id, op, key });
    }
    this.#busy += asks.length;
    if (asks.length > 0) this.#target?.send(asks);
    else if (this.#busy === 0) this.#drain();
  }

  #fail(name: string): void {
    this.failures.set(name, (this.failures.get(name) ?? 0) + 1);
  }
}

/** A system under load, as one driver process sees it. */
export interface Target {
  /** Sends `asks` now, in as few messages as the system's protocol allows. */
  send(asks: readonly Ask[]): void;
  close(): void;
}

/** @param failure null if the request was carried out, else a name for what went wrong. */
export type Settle = (id: number, failure: string | null) => void;

export type OpenTarget = (endpoint: string, workload: Workload, settle: Settle) => Promise<Target>;

/**
 * A target that is asked through the client library, as programs of users ask, at `address`: that of
 * another build can be measured, too.
 */
export async function throughLibrary(address: string): Promise<OpenTarget> {
  const library = (await import(address)) as { readonly connect: typeof connect };
  return async (endpoint, workload, settle) => {
    const client = library.connect({ endpoints: [endpoint], keys: workload.keyFile });
    const value = makeValue(workload);
    await client.status();
    const ask = async (op: 'put' | 'get', key: string): Promise<string | null> => {
      if (op === 'put') await client.put(key, value);
      else if (!(await client.get(key)).found) return 'NOT_FOUND';
      return null;
    };
    return {
      send: (asks) => {
        for (const { id, op, key } of asks) {
          ask(op, key).then(
            (failure) => settle(id, failure),
            (error) => settle(id, error.code ?? 'FAILED'),
          );
        }
      },
      close: () => void client.close(),
    };
  };
}
