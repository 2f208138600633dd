import { inspect, isDeepStrictEqual } from 'node:util';
import {
  type KvLimits,
  type KvStateMachine,
  openKvStateMachine,
} from '../../../../lib/kv/state-machine.ts';
import { encodeReply } from '../../../../lib/protocol/client/request.ts';
import type { Entry } from '../../../../lib/raft/log/entry.ts';
import { MemoryTables } from '../../../../lib/sim/env/tables-memory.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { Violation } from '../../../../lib/sim/violation.ts';
import { type Applied, expandApplied } from '../../../../lib/storage/state-machine.ts';
import { describeState } from '../models/checked-state-machine.ts';
import { decodeAsClient } from '../models/kv-driver.ts';
import { OWNERS, QUEUES } from './requests.ts';

/** These limits are low, so that a short log reaches them. */
const LIMITS: KvLimits = {
  valueBytes: 1 << 20,
  history: { revs: 30, bytes: 1 << 18 },
  sessions: 4,
  leases: 8,
  digestEvery: 8,
};
/** The probabilities with which the third database is reloaded after an entry, and with which it is queried. */
const RELOAD_PROBABILITY = 0.05;
const QUERY_PROBABILITY = 0.1;
/** The probability that the second database is also reloaded between its queries and the next entry. */
const COLD_PROBABILITY = 0.3;

/** Asks a database something without changing it. */
export type Query = (machine: KvStateMachine) => unknown;

class Replica {
  readonly tables = new MemoryTables();
  readonly description: string;
  machine = openKvStateMachine(this.tables, LIMITS);

  constructor(description: string) {
    this.description = description;
  }

  apply(entry: Entry): Applied {
    return expandApplied(this.machine.apply([entry]))[0] as Applied;
  }

  /** Discards everything that is only in memory, and starts as a node with a quota does. */
  reload(): void {
    this.machine = openKvStateMachine(this.tables, LIMITS);
    Array.from(this.machine.accounting.count());
  }
}

/**
 * Applies one log to three databases, and compares them:
 *
 * - The reference never reloads.
 * - The second reloads after every entry, before a later write can store what this one has left in memory.
 * - The third is rarely reloaded or queried, so that it uses what it has loaded for a while.
 */
export class ComparedReplicas {
  readonly #random: Prng;
  readonly #reference = new Replica('never reloads');
  readonly #always = new Replica('reloads after every entry');
  readonly #sometimes = new Replica('reloads after some entries');
  #lastInput: unknown = null;

  constructor(random: Prng) {
    this.#random = random;
  }

  get reference(): KvStateMachine {
    return this.#reference.machine;
  }

  /**
   * Applies an entry, and returns the reply of the reference.
   *
   * @param input Describes the entry in a violation.
   * @throws {Violation} if the databases differ.
   */
  apply(entry: Entry, input: unknown): Record<string, unknown> {
    this.#lastInput = input;
    // A query fills caches, which an entry must sometimes find empty.
    if (this.#random.happens(COLD_PROBABILITY)) this.#always.reload();
    const applied = this.#reference.apply(entry);
    for (const replica of [this.#always, this.#sometimes]) {
      const result = describeResult(replica.apply(entry));
      this.#expectSame(replica, 'result', result, describeResult(applied));
      this.#compare(replica, 'notifications', describeNotifications);
    }
    this.#always.reload();
    if (this.#random.happens(RELOAD_PROBABILITY)) this.#sometimes.reload();
    this.query('state', describeDatabase);
    if (this.#random.happens(QUERY_PROBABILITY)) this.compareRows();
    return decodeAsClient(applied.reply);
  }

  /** Returns the result of a query, after comparing it between the databases. */
  query(subject: string, query: Query): unknown {
    if (this.#random.happens(QUERY_PROBABILITY)) this.#compare(this.#sometimes, subject, query);
    return this.#compare(this.#always, subject, query);
  }

  compareRows(): void {
    for (const replica of [this.#always, this.#sometimes])
      this.#compare(replica, 'the hash of the rows', (machine) => machine.digest());
  }

  #compare(replica: Replica, subject: string, query: Query): unknown {
    const expected = query(this.reference);
    this.#expectSame(replica, subject, query(replica.machine), expected);
    return expected;
  }

  #expectSame(replica: Replica, subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    throw new Violation(
      'invariant',
      `a database that ${replica.description} differs from one that ${this.#reference.description}: ` +
        `${describeDifference(subject, actual, expected)}, after entry ${this.reference.applied}, ${format(this.#lastInput)}`,
    );
  }
}

function describeResult({ index, reply, changes }: Applied): object {
  return {
    index,
    reply: reply && Buffer.from(encodeReply(1, reply)).toString('latin1'),
    changes: changes.map(({ rev, key }) => `${rev} ${key}`),
  };
}

/** Returns what the last entry reports to its node, which wakes takes and compares digests accordingly. */
function describeNotifications({ queues, digests, applied }: KvStateMachine): object {
  const { activity, interruptions } = queues;
  return { activity, interruptions, digest: digests.recent.find(({ index }) => index === applied) };
}

/** Returns the replicated state in memory, and the values that a node derives from it. */
function describeDatabase(machine: KvStateMachine): object {
  const { queues, accounting, logTime, context } = machine;
  const { history, sizes } = queues;
  return {
    ...describeState(machine),
    nextExpiry: logTime.next,
    bytes: [accounting.queueBytes, accounting.replyBytes, sizes.running, history.bytes],
    running: sizes.runningCount,
    history: [history.isUsed, history.findLargest()?.name],
    wallClock: [logTime.clusterTime?.logTime(), context.database.queues.wallClock.next],
    unplanned: queues.listUnplanned(0, 10),
    summaries: queues.list('', QUEUES.length),
    deliverable: QUEUES.map((name) => [queues.countReady(name), queues.findAllowance(name)]),
    ownedQueues: OWNERS.map((owner) => context.database.queues.catalog.owners.count(owner)),
  };
}

/** Names the first field in which two values differ, with both of its values. */
function describeDifference(path: string, actual: unknown, expected: unknown): string {
  if (isRecord(actual) && isRecord(expected)) {
    for (const name of Object.keys({ ...expected, ...actual }))
      if (!isDeepStrictEqual(actual[name], expected[name]))
        return describeDifference(`${path}.${name}`, actual[name], expected[name]);
  }
  return `${path} is ${format(actual)} instead of ${format(expected)}`;
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value);
}

function format(value: unknown): string {
  return inspect(value, {
    depth: 4,
    maxStringLength: 120,
    maxArrayLength: 8,
    breakLength: Infinity,
  });
}
