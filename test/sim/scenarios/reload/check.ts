/** Checks that a database that is reloaded between any two entries behaves like one that is not. */
import { encodeBehind } from '../../../../lib/protocol/client/behind.ts';
import { type OperationSpec, takesSessionSeq } from '../../../../lib/protocol/client/operations.ts';
import { encodeRequest } from '../../../../lib/protocol/client/request.ts';
import { type Entry, makeEntry } from '../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../lib/raft/log-clock.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../../lib/raft/membership/quorum.ts';
import { derivePrng, type Prng } from '../../../../lib/sim/prng.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { decodeAsClient, measure, read, request, type TestRequest } from '../models/kv-driver.ts';
import type { AnyReply } from '../models/queue-driver.ts';
import { OperationCoverage } from './coverage.ts';
import { ComparedReplicas, type Query } from './replicas.ts';
import {
  DATABASE_OPERATIONS,
  generateRequest,
  HOUR_MS,
  KnownNames,
  NOTICES_QUEUE,
  QUEUES,
  type RequestStyle,
} from './requests.ts';

const ENTRIES_PER_LOG = 200;
const LOGS_MAX = 30;
/** The number of tries to generate a request that a leader accepts, and that has an effect. */
const TRIES_MAX = 6;
/** The probability that a write is sent although a dry run shows no effect. */
const INEFFECTIVE_PROBABILITY = 0.04;

/** The weights of the writes that others depend on, or that undo their work. The default is 2. */
const WEIGHTS: Readonly<Record<string, number>> = {
  put: 6,
  txn: 5,
  'queue.publish': 20,
  'queue.take': 24,
  'queue.ack': 14,
  'queue.release': 24,
  'queue.configure': 4,
  'queue.remove': 8,
  'queue.resume': 3,
  'queue.pause': 1,
  'queue.delete': 1,
  'lease.revoke': 1,
  'session.close': 1,
};

/** Pairs of a write that ends the runs of many jobs, if any, and a write that then affects all of them. */
const BULK_WRITES: readonly (readonly [finish: TestRequest | null, last: TestRequest])[] = [
  [{ op: 'queue.ack' }, { op: 'queue.trim', keep: 0 }],
  [{ op: 'queue.ack' }, { op: 'queue.configure', keepCompleted: { count: 1 } }],
  [
    { op: 'queue.release', as: 'dead' },
    { op: 'queue.configure', keepDead: { count: 1 } },
  ],
  [null, { op: 'lease.revoke' }],
];

/** The kind of a log. It concentrates on part of the database, so that its operations meet often. */
type Theme = {
  readonly touches: readonly string[];
  /** The probability that a write belongs to a session. */
  readonly inSession: number;
  readonly isLarge?: true;
  /** Set if the log starts at an older cluster version. */
  readonly upgrades?: true;
};

const KEYS = ['key', 'keys', 'leases'];
const JOBS = ['queues', 'leases'];
const EVERYTHING = [...new Set([...DATABASE_OPERATIONS.values()].map(({ touches }) => touches))];
const THEMES: readonly Theme[] = [
  { touches: KEYS, inSession: 0 },
  { touches: [...KEYS, 'sessions'], inSession: 0.9 },
  { touches: [...KEYS, 'sessions'], inSession: 0.9, isLarge: true },
  ...Array<Theme>(3).fill({ touches: JOBS, inSession: 0 }),
  { touches: JOBS, inSession: 0, upgrades: true },
  { touches: EVERYTHING, inSession: 0.3, upgrades: true },
];

/**
 * Runs one random log of each theme, and then further ones until every feature has been used.
 *
 * @throws {Violation} if a reload changes a reply or the state.
 */
export function checkReloads(seed: number, coverage = new OperationCoverage()): void {
  const run = (theme: Theme, i: number): void =>
    new ReloadedLog(derivePrng(seed, 'reload', i), theme, coverage).run();
  THEMES.forEach(run);
  new ReloadedLog(derivePrng(seed, 'bulk'), { touches: JOBS, inSession: 0 }, coverage).runBulk();
  for (let i = THEMES.length; i < LOGS_MAX && coverage.missing.length > 0; i += 1)
    run(
      {
        touches: coverage.missing.some((it) => it.startsWith('queue.')) ? JOBS : EVERYTHING,
        inSession: 0.2,
      },
      i,
    );
}

/** The writes of a session so far. A gap is a seq whose write has not arrived yet. */
type SessionWrites = { newest: number; readonly gaps: number[]; readonly sent: TestRequest[] };

/** Plays the leader and the clients of one log. Each request uses the names in earlier replies. */
class ReloadedLog {
  readonly #random: Prng;
  readonly #theme: Theme;
  readonly #coverage: OperationCoverage;
  readonly #replicas: ComparedReplicas;
  readonly #style: RequestStyle;
  readonly #known = new KnownNames();
  readonly #sessions = new Map<number, SessionWrites>();
  #version = NEWEST_VERSION;
  #clusterId = 1;

  constructor(random: Prng, theme: Theme, coverage: OperationCoverage) {
    this.#random = random;
    this.#theme = theme;
    this.#coverage = coverage;
    this.#replicas = new ComparedReplicas(random);
    this.#known.listFirstJobs = (queue, state) => {
      const page: AnyReply = read(this.#replicas.reference, {
        op: 'queue.jobs',
        queue,
        state,
        limit: 2,
      });
      return page.jobs?.map(({ id }: AnyReply) => id) ?? [];
    };
    const operations = [...DATABASE_OPERATIONS]
      .filter(([op, { touches }]) => op === 'txn' || theme.touches.includes(touches))
      .flatMap(([op]) => Array<string>(WEIGHTS[op] ?? 2).fill(op));
    const queues = QUEUES.slice(0, random.pick([1, 1, QUEUES.length]));
    this.#style = { operations, queues, isLarge: theme.isLarge ?? false };
  }

  run(): void {
    const [random, replicas] = [this.#random, this.#replicas];
    if (this.#theme.upgrades)
      this.#version = random.integer(OLDEST_VERSION + 2, NEWEST_VERSION - 3);
    this.#configure();
    if (this.#theme.touches.includes('queues')) this.#configureQueues();
    while (replicas.reference.applied < ENTRIES_PER_LOG) {
      if (random.happens(0.05)) this.#advanceClock();
      else if (random.happens(0.003)) this.#restore();
      else if (this.#version < NEWEST_VERSION && random.happens(0.015)) this.#upgrade();
      else if (random.happens(0.3)) this.#sendWanted();
      else this.#send(this.#chooseOperation());
    }
    replicas.compareRows();
  }

  /** Applies each of `BULK_WRITES` to more jobs than one entry can process, so that later entries continue. */
  runBulk(): void {
    const queue = QUEUES[0];
    this.#configure();
    for (const [finish, last] of BULK_WRITES) {
      this.#write({ op: 'queue.configure', queue, keepCompleted: {}, keepDead: {} });
      const { lease } = this.#write({ op: 'lease.grant', ttl: HOUR_MS });
      for (const count of [1000, 50, 50]) {
        const { ids } = this.#write({ op: 'queue.publish', queue, values: Array(count).fill(0) });
        const { claim } = this.#write({ op: 'queue.take', queue, lease, limit: count });
        if (finish) this.#write({ ...finish, queue, claim, ids });
      }
      const target = last.op === 'lease.revoke' ? { lease } : { queue };
      const { ok, message } = this.#write({ ...last, ...target });
      invariant(ok, `the bulk write ${last.op} failed: ${message}`);
      for (let i = 0; i < 2; i += 1) this.#advanceClock();
      this.#replicas.compareRows();
      this.#write({ op: 'queue.delete', queue });
    }
    this.#purgeGroups();
  }

  /** Purges more groups than one entry can remove, and publishes to one that is still there. */
  #purgeGroups(): void {
    const [queue, values] = [QUEUES[0], Array.from({ length: 550 }, (_, i) => i)];
    for (const prefix of ['a', 'b']) {
      const groups = values.map((i) => `${prefix}${i}`);
      this.#write({ op: 'queue.publish', queue, values, groups, keys: groups });
    }
    this.#write({ op: 'queue.purge', queue });
    this.#write({ op: 'queue.publish', queue, values: [0], group: 'b549', key: 'b549' });
    this.#advanceClock();
    this.#replicas.compareRows();
  }

  /** Chooses an operation. A client without a lease or a session usually gets one first. */
  #chooseOperation(): string {
    const { leases, sessions } = this.#known;
    if (leases.length === 0 && this.#random.happens(0.5)) return 'lease.grant';
    if (sessions.length === 0 && this.#random.happens(this.#theme.inSession)) return 'session.open';
    return this.#random.pick(this.#style.operations);
  }

  /** Lets jobs become completed and dead, with notices, from the start. */
  #configureQueues(): void {
    for (const queue of this.#style.queues) {
      const fields = { op: 'queue.configure', queue, maxAttempts: 2, keepCompleted: { count: 20 } };
      const forwarding = { op: 'queue.configure', queue, deadLetterQueue: NOTICES_QUEUE };
      for (const it of [fields, forwarding]) if (this.#isAccepted(it)) this.#write(it);
    }
  }

  /** Tries to use a feature that has been rare so far, such as one that needs a dead letter. */
  #sendWanted(): void {
    const { operations } = this.#style;
    const op = this.#random.pick(
      this.#coverage.wantedOperations.filter((it) => operations.includes(it)),
    );
    if (op) this.#send(op, (fields) => this.#coverage.wants(fields));
  }

  #send(op: string, isWanted: (fields: TestRequest) => boolean = () => true): void {
    const [random, known, style] = [this.#random, this.#known, this.#style];
    for (let tries = 0; tries < TRIES_MAX; tries += 1) {
      const fields = generateRequest(op, { random, known, style });
      if (!isWanted(fields) || this.#replicas.reference.check(request(fields), this.#version)) {
        // The other databases must refuse it too.
        if (random.happens(INEFFECTIVE_PROBABILITY)) this.#isAccepted(fields);
      } else if (DATABASE_OPERATIONS.get(op)?.kind === 'read') {
        this.#read(fields);
        return;
      } else if (random.happens(INEFFECTIVE_PROBABILITY) || this.#mayHaveEffect(fields)) {
        this.#write(this.#addSession(fields));
        return;
      }
    }
  }

  /** A dry run does not show changes to a session or to the row of a queue, which are written later. */
  #mayHaveEffect(fields: TestRequest): boolean {
    const { isIdempotent } = DATABASE_OPERATIONS.get(fields.op) as OperationSpec;
    if (isIdempotent || /^(session\.|get\.logged)/.test(fields.op)) return true;
    const { writtenBytes, rowGrowth } = measure(this.#replicas.reference, fields);
    return writtenBytes > 0 || rowGrowth !== 0;
  }

  /** Returns whether a leader would accept a request. Its limits depend on the state. */
  #isAccepted(fields: TestRequest): boolean {
    const parsed = request(fields);
    return !this.#replicas.query(`the check of ${fields.op}`, (it) =>
      it.check(parsed, this.#version),
    );
  }

  #read(fields: TestRequest): void {
    const reply = this.#replicas.query(`the reply to ${fields.op}`, (it) => read(it, fields));
    if ((reply as AnyReply).ok) this.#coverage.record(fields);
  }

  #write(fields: TestRequest): AnyReply {
    const [replicas, { op, ...args }] = [this.#replicas, fields];
    // The number of accesses may differ, because caches save some.
    const cost: Query = (it) => ({ ...measure(it, fields), accesses: 0 });
    if (this.#random.happens(0.2) && this.#isAccepted(fields))
      replicas.query(`the cost of ${op}`, cost);
    const before = this.#coverage.wants(fields) && replicas.reference.digest();
    const reply = this.#append('command', encodeRequest(1, op, args), fields);
    if (!reply['ok']) return reply;
    if (before && before !== replicas.reference.digest()) this.#coverage.record(fields);
    this.#learn(fields, reply);
    return reply;
  }

  /** Puts some writes into a session, where they can be early, late or repeated. */
  #addSession(fields: TestRequest): TestRequest {
    const random = this.#random;
    const session = random.pick(this.#known.sessions.slice(-2));
    if (!session || !takesSessionSeq(fields.op, true) || !random.happens(this.#theme.inSession))
      return fields;
    const writes = this.#sessions.get(session) ?? { newest: 0, gaps: [], sent: [] };
    this.#sessions.set(session, writes);
    if (writes.sent.length > 0 && random.happens(0.2)) return random.pick(writes.sent.slice(-8));
    if (random.happens(0.2)) writes.gaps.push(++writes.newest);
    const seq = (random.happens(0.15) && writes.gaps.pop()) || ++writes.newest;
    const earlier = (): number => Math.max(1, seq - random.integer(1, 4));
    const plain = { ...fields, session, seq };
    const ordered = {
      ...plain,
      ...(random.happens(0.2) && { acked: Math.max(0, seq - random.pick([1, 5, 20])) }),
      ...(random.happens(0.3) && { behind: encodeBehind([...new Set([earlier(), earlier()])]) }),
      ...(random.happens(0.2) && { follows: earlier() }),
      ...(random.happens(0.1) && { fromJob: true }),
    };
    const write = this.#isAccepted(ordered) ? ordered : plain;
    writes.sent.push(write);
    return write;
  }

  #learn({ op, queue, ids: sent }: TestRequest, reply: AnyReply): void {
    const known = this.#known;
    const { lease, session, key, rev, claim, ids = [] } = reply;
    if (lease && (op === 'lease.grant' || op === 'lock.join')) known.leases.push(lease);
    if (lease && op === 'lock.join') known.waiters.push({ key: key ?? `lock/${lease}`, rev });
    if (op === 'session.open') known.sessions.push(session);
    const released = op === 'queue.release' ? (sent as number[]) : [];
    for (const id of [...ids.slice(-3), ...released]) known.jobs.push({ queue: String(queue), id });
    if (!claim) return;
    const { jobs }: AnyReply = this.#replicas.query('the jobs of the claim', ({ queues }) =>
      decodeAsClient({ ok: true, jobs: queues.readClaim(String(queue), claim) }),
    );
    known.claims.push({ queue: String(queue), claim, ids: jobs.map(({ id }: AnyReply) => id) });
  }

  #advanceClock(): void {
    const [random, known] = [this.#random, this.#known];
    const ms = random.happens(0.02) ? 25 * HOUR_MS : random.pick([0, 100, 100, 500, 2500]);
    // The wall clock also runs during an outage, and can be wrong on a new leader.
    known.wallMs += ms + (random.happens(0.1) ? random.pick([-5000, 5000, 2 * HOUR_MS]) : 0);
    const wallMs = random.happens(0.7) ? known.wallMs : undefined;
    this.#append('clock', encodeClock(ms, wallMs), { ms, wallMs });
  }

  #upgrade(): void {
    this.#version += 1;
    this.#configure();
  }

  /** Appends the entries of a restored cluster, which skips revisions and gets a new ID. */
  #restore(): void {
    const [rev, payload] = [this.#known.rev + 2 ** 30, Buffer.alloc(6)];
    payload.writeUIntLE(rev, 0, payload.length);
    if (this.#version === NEWEST_VERSION) this.#append('noop', payload, { rev });
    this.#clusterId += 1;
    this.#configure();
  }

  #configure(): void {
    const fields = { version: this.#version, history: this.#clusterId };
    this.#append('config', encodeConfiguration({ ...votersOnly([1]), ...fields }), fields);
  }

  #append(kind: Entry['kind'], payload: Uint8Array, input: object): Record<string, unknown> {
    const entry = makeEntry(this.#replicas.reference.applied + 1, 1, kind, payload);
    const reply = this.#replicas.apply(entry, input);
    this.#refreshNames();
    return reply;
  }

  /** Usually forgets the names that have ended, so that most requests have an effect. */
  #refreshNames(): void {
    const [known, { rev, logTime, queues, context }] = [this.#known, this.#replicas.reference];
    const { state, sessions } = context.database;
    known.rev = rev;
    known.logTime = logTime.now;
    known.unplanned = queues.listUnplanned(0, 3).map(({ serial }) => serial);
    if (this.#random.happens(0.5)) return;
    known.leases = known.leases.filter((id) => state.leases.has(id));
    known.sessions = known.sessions.filter((id) => sessions.findExpiry(id) !== undefined);
    known.claims = known.claims.filter((it) => queues.readClaim(it.queue, it.claim).length > 0);
  }
}
