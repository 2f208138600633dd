import type { Prng } from '../../../lib/sim/prng.ts';
import { chooseMix, createPrng, type Mix, TTL_MS } from './mix.ts';
import { Model } from './model.ts';
import {
  AT_RUN_TIME,
  type Bounds,
  type Call,
  type Expect,
  isRead,
  listSpans,
  type Method,
  type Operation,
  type Program,
  type Step,
  sizeOf,
  TICKS_PER_ROUND_TRIP,
} from './program.ts';

/** A program ends at this much traffic, well below the limits on pending requests and replies. */
const TRAFFIC_BYTES_MAX = 16 << 20;
/** The cost of one key in the reply to a range, apart from its value. */
const ENTRY_BYTES = 200;
const PAGE_BYTES = 1 << 20;
/** This is more than a page of `readAll`, and more than two parts of a deletion. */
const BULK_KEYS = 2100;
const KEYS_PER_GROUP = 4;

/** Returns the program of a seed twice: without its lost connection, and with it. */
export function generatePrograms(seed: number, choose = chooseMix): readonly [Program, Program] {
  const prng = createPrng(seed);
  const mix = choose(prng);
  const generator = new CallGenerator(prng, mix);
  const untimed = generator.generateCalls();
  const ticks = mix.roundTrips * TICKS_PER_ROUND_TRIP;
  const calls = untimed.map((it, i) => ({ ...it, tick: Math.floor((i * ticks) / untimed.length) }));
  const loss = {
    fromTick: prng.integer(1, ticks + TICKS_PER_ROUND_TRIP),
    ticks: mix.lossRoundTrips * TICKS_PER_ROUND_TRIP,
  };
  const program = { stored: generator.stored, calls, hasSession: mix.hasSession };
  return [
    { ...program, loss: null },
    { ...program, loss },
  ];
}

const nameGroup = (index: number): string =>
  `k/${`${Math.floor(index / KEYS_PER_GROUP)}`.padStart(3, '0')}`;
const nameKey = (index: number): string => `${nameGroup(index)}/${index % KEYS_PER_GROUP}`;

/** Generates calls, and follows their effects so that most conditions hold. */
class CallGenerator {
  readonly stored = new Map<string, unknown>();
  readonly #prng: Prng;
  readonly #mix: Mix;
  readonly #model: Model;
  /** Makes each value and each gap distinct. */
  #serial = 0;
  #writtenBytes = 0;

  constructor(prng: Prng, mix: Mix) {
    this.#prng = prng;
    this.#mix = mix;
    for (let i = 0; i < mix.keyCount; i += 1) {
      if (i < 2 * KEYS_PER_GROUP) this.stored.set(nameKey(i), this.#value());
      else if (i % 3 === 0) this.stored.set(nameKey(i), i);
    }
    if (mix.extents.includes('bulk'))
      for (let i = 0; i < BULK_KEYS; i += 1) this.stored.set(`b/${i}`, i);
    this.#model = new Model(this.stored);
  }

  generateCalls(): Omit<Call, 'tick'>[] {
    const { kinds, callCount } = this.#mix;
    const calls: Omit<Call, 'tick'>[] = [];
    for (let bytes = 0; calls.length < callCount && bytes < TRAFFIC_BYTES_MAX;) {
      const { method, options } = this.#prng.pick(kinds);
      const operation = this.#operation(method);
      calls.push({ method, operation, options });
      bytes += sizeOf(operation) + this.#estimateReply(operation);
      if (!isRead(operation)) this.#writtenBytes += sizeOf(operation) + ENTRY_BYTES;
      this.#model.apply(operation);
    }
    return calls;
  }

  #estimateReply(operation: Operation): number {
    if (operation.op === 'changes') return Math.min(PAGE_BYTES, this.#writtenBytes);
    if (operation.op === 'put' || operation.op === 'delete.range') return 0;
    const values = listSpans(operation).flatMap((span) => this.#model.listValues(span));
    return sizeOf(values) + values.length * ENTRY_BYTES;
  }

  #operation(method: Method): Operation {
    if (method === 'update') return { op: 'update', key: this.#key(), value: this.#value() };
    if (method === 'changes') return { op: 'changes', prefix: this.#prefix() };
    if (method !== 'txn') return this.#step(method);
    const list = <T>(min: number, max: number, create: () => T): T[] =>
      Array.from({ length: this.#prng.integer(min, max) }, create);
    const step = (): Step => this.#step(this.#prng.pick(this.#mix.stepMethods));
    // With more steps, the largest values would exceed the size of a request.
    const conditions = list(0, 1, () => this.#key()).map((it) => this.#condition(it));
    const then = list(1, this.#mix.stepsMax, step);
    return { op: 'txn', if: conditions, then, else: list(0, 1, step) };
  }

  #step(method: Method): Step {
    switch (method) {
      case 'get':
      case 'delete':
        return { op: method, key: this.#key() };
      case 'put':
        return { op: 'put', key: this.#key(), value: this.#value() };
      case 'cas':
        return { op: 'cas', ...this.#condition(this.#key()), value: this.#value() };
      case 'increment':
        return { op: 'increment', key: this.#key(), by: this.#prng.integer(1, 9) };
      case 'expire':
        return { op: 'expire', key: this.#key(), ttlMs: this.#prng.pick([TTL_MS, null]) };
      case 'deleteRange':
        return { op: 'delete.range', ...this.#bounds(), all: true };
      case 'deletePrefix':
        return { op: 'delete.range', prefix: this.#prefix(), all: true };
      case 'range':
        return { op: 'range', ...this.#bounds() };
      default:
        return { op: 'range', prefix: this.#prefix() };
    }
  }

  #index(): number {
    const { busyShare, keyCount } = this.#mix;
    return this.#prng.happens(busyShare) ? 0 : this.#prng.integer(0, keyCount - 1);
  }

  #key(): string {
    return nameKey(this.#index());
  }

  #value(): unknown {
    this.#serial += 1;
    const text = `${this.#serial}`.padEnd(this.#prng.pick(this.#mix.valueBytes), '.');
    const type = this.#prng.pick(this.#mix.valueTypes);
    if (type === 'binary') return Buffer.from(text);
    return { integer: this.#serial * 1000, string: text, object: { text }, array: [text] }[type];
  }

  #condition(key: string): { key: string; expect: Expect } {
    const kind = this.#prng.pick(this.#mix.expectations);
    if (kind === 'absent') return { key, expect: { absent: true } };
    if (kind === 'rev') return { key, expect: { rev: AT_RUN_TIME } };
    if (kind === 'created') return { key, expect: { created: AT_RUN_TIME } };
    const current = this.#prng.happens(0.8) ? this.#model.read(key) : undefined;
    return { key, expect: { value: current ?? this.#value() } };
  }

  #prefix(extent = this.#prng.pick(this.#mix.extents)): string {
    const group = nameGroup(this.#index());
    this.#serial += 1;
    // Gaps lie on both sides of a group, so that a range around all of them would cover its keys.
    const gap = `${group}${this.#serial % 2 === 0 ? '-' : '_'}${this.#serial}/`;
    return { near: `${group}/`, gap, wide: group.slice(0, -1), bulk: 'b/', open: '' }[extent];
  }

  #bounds(): Bounds {
    const extent = this.#prng.pick(this.#mix.extents);
    const [from, last] = [this.#key(), this.#key()].sort() as [string, string];
    if (extent === 'wide') return { from, to: `${last}~` };
    if (extent === 'open')
      return { from: this.#prng.pick([null, from]), to: this.#prng.pick([null, null, `${last}~`]) };
    const prefix = this.#prefix(extent);
    return { from: prefix, to: `${prefix}~` };
  }
}
