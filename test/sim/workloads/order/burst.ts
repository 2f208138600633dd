import { type Client, RaftmqError, type RequestOptions } from '../../../../lib/client/client.ts';
import { sleep } from '../../../../lib/client/time/clock.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { formatRequest, type OperationResult } from '../../../../lib/sim/history/operation.ts';
import { invariant, Violation } from '../../../../lib/sim/violation.ts';
import { ARGUMENT_ERRORS, type EndedCall, findOrderViolation } from '../../checkers/call-order.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import { LATE_MS } from '../calls.ts';
import type { Caller } from '../counter-calls.ts';
import { callMethod, generateRequest, generateWideTxn } from './requests.ts';

/** Calls that one client makes for keys of their own, without awaiting any of them. */
export class Burst {
  readonly keys: readonly string[];
  /** The errors that neither the arguments nor the options of their calls explain. */
  readonly failures: RaftmqError[] = [];
  readonly #caller: Caller;
  readonly #prefix: string;
  readonly #calls: Promise<EndedCall>[] = [];
  /** The highest revision that a call has reported. */
  #rev = 0;

  /** @param name Unique within a run. */
  constructor(caller: Caller, name: string, keyCount: number = 3) {
    this.#caller = caller;
    this.#prefix = `order/${name}/`;
    this.keys = Array.from({ length: keyCount }, (_, i) => `${this.#prefix}${i}`);
  }

  call(request: KvRequest, options: RequestOptions = {}): void {
    const ended = this.#run(request, options).then((result) => ({ request, result }));
    ended.catch((reason: unknown) => this.#caller.process.sim.fail(reason));
    this.#calls.push(ended);
  }

  /** @param cancelMs If it is given, some calls are aborted or time out within this time. */
  callAtRandom(count: number, cancelMs?: Millis): void {
    const { prng } = this.#caller.process;
    for (let i = 0; i < count; i += 1) {
      const options = cancelMs && prng.happens(0.2) ? this.#cancelWithin(cancelMs) : {};
      this.call(generateRequest(prng, this.#prefix, this.keys), options);
    }
  }

  callWideTxn(): void {
    this.call(generateWideTxn(this.#caller.process.prng, this.#prefix, this.keys));
  }

  /** Reads a key with another client, which must see the calls that have ended. */
  async read(reader: Client): Promise<void> {
    const rev = this.#rev;
    const { at } = await reader.get(this.#caller.process.prng.pick(this.keys));
    invariant(at >= rev, `another client read at revision ${at}, after a call had reported ${rev}`);
  }

  /** Waits for all calls and checks their order. A last read of each key reveals any further effect. */
  async check(): Promise<void> {
    await Promise.all(this.#calls);
    for (const key of this.keys) this.call({ op: 'get', key });
    const problem = findOrderViolation(this.keys, await Promise.all(this.#calls));
    if (problem !== null) throw new Violation('history', problem);
  }

  #cancelWithin(maxMs: Millis): RequestOptions {
    const { prng, host } = this.#caller.process;
    const ms = prng.integer(1, Math.ceil(maxMs));
    if (prng.happens(0.5)) return { timeoutMs: ms };
    const controller = new AbortController();
    const due = prng.happens(0.5) ? Promise.resolve() : sleep(host.clock, ms);
    void due.then(() => controller.abort());
    return { signal: controller.signal };
  }

  async #run(request: KvRequest, options: RequestOptions): Promise<OperationResult> {
    const [{ client, process }, { timeoutMs, signal }] = [this.#caller, options];
    const startMs = process.host.now();
    const ended = await callMethod(client, request, options).catch((reason: unknown) => {
      if (reason instanceof RaftmqError) return reason;
      throw reason;
    });
    const elapsedMs = Math.round(process.host.now() - startMs);
    invariant(
      timeoutMs === undefined || elapsedMs <= timeoutMs + LATE_MS,
      `${formatRequest(request)} with a timeout of ${timeoutMs} ms took ${elapsedMs} ms`,
    );
    if (!(ended instanceof RaftmqError)) {
      if ('rev' in ended) this.#rev = Math.max(this.#rev, Number(ended.rev));
      return { kind: 'ok', reply: { ...ended } };
    }
    const { code, outcome } = ended;
    invariant(
      code !== 'ABORTED' || signal !== undefined,
      `${formatRequest(request)} was aborted without a signal`,
    );
    if (!timeoutMs && !signal && !ARGUMENT_ERRORS.includes(code)) this.failures.push(ended);
    return outcome === 'rejected' ? { kind: 'rejected', code } : { kind: 'unknown' };
  }
}
