import assert from 'node:assert/strict';
import type { Client } from '../../../../lib/client/client.ts';
import type { Operation, OperationResult } from '../../../../lib/sim/history/operation.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { KvRequest } from '../../../sim/history/kv-request.ts';
import { checkRegisters } from '../checks/registers.ts';
import type { Workload } from '../context.ts';
import { isOutage, settleAll } from '../load.ts';
import type { Requests } from '../requests.ts';

const PREFIX = 'registers/';
const INTERVAL_MS = 1250;
const OPERATIONS_PER_CLIENT = 8;
const OPTIONS = { timeoutMs: 3000 } as const;

/** A short history of concurrent clients on one new key, so that checking it needs no earlier one. */
class Window {
  readonly history: Operation<KvRequest>[] = [];
  readonly #key: string;
  readonly #requests: Requests;
  readonly #random: Prng;
  #clock = 0;

  constructor(key: string, requests: Requests, random: Prng) {
    this.#key = key;
    this.#requests = requests;
    this.#random = random;
  }

  /** A client stops at its first failure, which bounds the number of unknown outcomes. */
  async runClient(client: Client, number: number): Promise<void> {
    let seen: unknown;
    for (let i = 0; i < OPERATIONS_PER_CLIENT; i++) {
      const calledAt = ++this.#clock;
      const ask = this.#choose(calledAt, seen);
      const record = (answer: OperationResult): void => {
        const returnedAt = answer.kind === 'unknown' ? null : ++this.#clock;
        this.history.push({ id: calledAt, client: number, ask, calledAt, returnedAt, answer });
      };
      try {
        const reply = await this.#send(client, ask);
        record({ kind: 'ok', reply });
        seen = ask.op === 'get' ? reply['value'] : ask.value;
      } catch (error) {
        const isRejected = isOutage(error) && error.outcome === 'rejected';
        record(isRejected ? { kind: 'rejected', code: error.code } : { kind: 'unknown' });
        throw error;
      }
    }
  }

  #choose(value: number, seen: unknown): KvRequest {
    const key = this.#key;
    return this.#random.pick<KvRequest>([
      { op: 'get', key },
      { op: 'get', key },
      { op: 'get', key, read: 'lease' },
      { op: 'put', key, value },
      { op: 'cas', key, value, expect: seen === undefined ? { absent: true } : { value: seen } },
      { op: 'delete', key },
    ]);
  }

  #send(client: Client, { op, value, expect, read }: KvRequest): Promise<Record<string, unknown>> {
    const [key, requests] = [this.#key, this.#requests];
    if (op === 'get') return requests.read(() => client.get(key, { read, ...OPTIONS }));
    if (op === 'put') return requests.write(() => client.put(key, value, OPTIONS));
    if (op === 'delete') return requests.write(() => client.delete(key, OPTIONS));
    const expected = expect?.absent ? ({ absent: true } as const) : { value: expect?.value };
    return requests.write(() => client.cas(key, expected, value, OPTIONS));
  }
}

/** Checks linearizability, with one client that follows the leader and one for each member. */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  let count = 0;
  load.every('registers', INTERVAL_MS, async () => {
    const key = `${PREFIX}${String(count++).padStart(8, '0')}`;
    const window = new Window(key, requests, random);
    const clients = [cluster.client, ...cluster.members.map((id) => cluster.nodeClient(id))];
    const finished = settleAll(clients.map((client, i) => window.runClient(client, i)));
    await Promise.allSettled([finished]);
    const problem = checkRegisters(window.history);
    assert.ok(problem === null, String(problem));
    await finished;
    // A delete that timed out may take effect later, so it must not cover the next key.
    await requests.write(() => cluster.client.deleteRange(PREFIX, `${key}\0`));
  });
  return undefined;
};
