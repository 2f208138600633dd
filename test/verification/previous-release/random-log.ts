import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { Build } from './build.ts';
import { type Fields, type Proposal, Replica } from './replica.ts';
import {
  generateOperation,
  generateRead,
  generateWrite,
  HOUR_MS,
  Knowledge,
  NEWER_REQUESTS,
  pickRecent,
} from './requests.ts';
import { runScenarios, type ScenarioLog } from './scenarios.ts';
import { extendRequest } from './version-7.ts';
import { extendSessionWrite, extendToVersion8 } from './version-8.ts';
import { addBehind, extendToVersion9 } from './version-9.ts';
import { addBehindBitmap, extendToVersion10, runVersion10Scenarios } from './version-10.ts';

/** The cluster versions of the first and the second half of a log. */
export type Versions = readonly [first: number, second: number];
export const LOG_VERSIONS: readonly Versions[] = [
  [5, 5],
  [5, 6],
  [6, 6],
  [6, 7],
  [7, 7],
  [7, 8],
  [8, 8],
  [8, 9],
  [9, 9],
  [9, 10],
  [10, 10],
];

/** Returns the versions of the logs that a release can apply. */
export function listLogVersions(newestVersion: number): readonly Versions[] {
  return LOG_VERSIONS.filter(([, second]) => second <= newestVersion);
}

/** Something that a replica was asked to do, and its result, which every build must agree on. */
export type Observation = {
  readonly version: number;
  readonly input:
    | Proposal
    | { readonly kind: 'read' | 'check' | 'claim'; readonly request: Fields }
    | { readonly kind: 'digest' | 'unplanned' };
  readonly output: Fields;
};

const BATCHES = 400;
const BATCHES_PER_DIGEST = 10;
const BATCHES_PER_BURST = 100;
const JOBS_PER_BURST = 20;

export function nameLog([first, second]: Versions, seed: number): string {
  return `version ${first}${first === second ? '' : ` to ${second}`}, seed ${seed}`;
}

/**
 * Applies a random log to the state machine of a build. Requests use the IDs in earlier replies, so
 * two builds get the same log for as long as their results are the same.
 */
export function runLog(build: Build, versions: Versions, seed: number): readonly Observation[] {
  return new RandomLog(new Replica(build), derivePrng(seed, ...versions)).run(versions);
}

class RandomLog {
  readonly #replica: Replica;
  readonly #random: Prng;
  readonly #known = new Knowledge();
  readonly #observations: Observation[] = [];
  readonly #sessionWrites: Fields[] = [];
  #version = 0;
  #lastVersion = 0;
  #clusterId = 1;

  constructor(replica: Replica, random: Prng) {
    this.#replica = replica;
    this.#random = random;
  }

  run([first, second]: Versions): readonly Observation[] {
    this.#lastVersion = second;
    this.#configure(first);
    this.#runHalf();
    const hasBacklog = this.#random.happens(0.25);
    if (hasBacklog) this.#addBacklog();
    this.#configure(second);
    if (hasBacklog) this.#read({ op: 'queue.get', queue: 'backlog', job: 1 });
    this.#runHalf();
    return this.#observations;
  }

  #runHalf(): void {
    const random = this.#random;
    for (const request of NEWER_REQUESTS) this.#check(request);
    for (let batch = 1; batch <= BATCHES / 2; batch += 1) {
      this.#apply(Array.from({ length: random.pick([1, 1, 2, 4]) }, () => this.#propose()));
      this.#read({ op: 'queue.list' });
      this.#read(this.#extend(generateRead(random, this.#known)));
      if (this.#version >= 7 && random.happens(0.3)) this.#planTicks();
      if (this.#lastVersion >= 7 && batch % BATCHES_PER_BURST === 0) {
        this.#crashWorkers();
        this.#workJobs();
        if (this.#version >= 8) this.#interruptJob();
        if (this.#version >= 9) this.#runScenarios();
      }
      if (batch % BATCHES_PER_DIGEST === 0)
        this.#observe({ kind: 'digest' }, this.#replica.digest());
      if (random.happens(0.02)) this.#replica.reopen();
      if (!random.happens(this.#version >= 8 ? 0.006 : 0.002)) continue;
      // A restore gives the cluster a new ID, and from version 8 it first skips revisions.
      if (this.#version >= 8) this.#apply([{ kind: 'noop', rev: this.#known.rev + 2 ** 40 }]);
      this.#clusterId += 1;
      this.#configure(this.#version);
    }
  }

  #configure(version: number): void {
    this.#version = version;
    this.#apply([{ kind: 'config', version, history: this.#clusterId }]);
  }

  /** Adds more running jobs than one entry can index or return, so that clock entries continue. */
  #addBacklog(): void {
    this.#write({ op: 'lease.grant', ttl: 2000 });
    const lease = this.#known.leases.at(-1);
    for (let i = 0; i < 3; i += 1) {
      this.#write({ op: 'queue.publish', queue: 'backlog', values: Array(520).fill(i) });
      this.#write({ op: 'queue.take', queue: 'backlog', lease, limit: 1000 });
    }
  }

  /** Lets the leases of the same jobs expire repeatedly, which random requests rarely do. */
  #crashWorkers(): void {
    const [random, known, queue] = [this.#random, this.#known, 'crashing'];
    this.#write({ op: 'queue.configure', queue, backoff: random.pick([0, 100]) });
    this.#write({ op: 'queue.publish', queue, values: Array(random.integer(1, 3)).fill(0) });
    for (let crashes = random.integer(2, 12); crashes > 0; crashes -= 1) {
      for (const limit of [3, 1]) {
        this.#write({ op: 'lease.grant', ttl: 300 });
        this.#write(this.#extend({ op: 'queue.take', queue, lease: known.leases.at(-1), limit }));
      }
      for (const ms of [500, 500]) {
        known.wallMs += ms;
        this.#apply([{ kind: 'clock', ms, wallMs: known.wallMs }]);
      }
    }
    this.#read({ op: 'queue.dead', queue });
  }

  /** Ends the lease of a job with one attempt, which survives that only with `redeliver`. */
  #interruptJob(): void {
    const [random, known, queue] = [this.#random, this.#known, 'interrupted'];
    this.#write({ op: 'queue.configure', queue, maxAttempts: 1, redeliver: random.happens(0.5) });
    this.#write({ op: 'queue.publish', queue, values: [0] });
    for (let i = 0; i < 3; i += 1) {
      this.#write({ op: 'lease.grant', ttl: 300 });
      const lease = known.leases.at(-1);
      this.#write({ op: 'queue.take', queue, lease });
      if (random.happens(0.5)) this.#write({ op: 'lease.revoke', lease });
      this.#apply([{ kind: 'clock', ms: 500, wallMs: undefined }]);
      this.#read({ op: 'queue.jobs', queue, state: 'ready' });
    }
    this.#read({ op: 'queue.dead', queue });
  }

  #runScenarios(): void {
    const log: ScenarioLog = {
      random: this.#random,
      write: (request) => this.#write(request),
      read: (request) => this.#read(request),
      check: (request) => this.#check(request),
      advanceClock: (ms) => {
        this.#known.wallMs += ms;
        this.#apply([{ kind: 'clock', ms, wallMs: this.#known.wallMs }]);
      },
    };
    runScenarios(log);
    if (this.#version >= 10) runVersion10Scenarios(log);
  }

  /** Works one short queue, so that the same keys run, fail, repeat and are replaced again and again. */
  #workJobs(): void {
    const [random, known, queue] = [this.#random, this.#known, 'busy'];
    const write = (op: string, fields: Fields = {}): Fields =>
      this.#write(this.#extend({ ...generateOperation(op, random, known), queue, ...fields }));
    this.#write({ op: 'queue.purge', queue, state: 'ready' });
    this.#write({ op: 'lease.grant', ttl: 100 * HOUR_MS });
    for (let job = 0; job < JOBS_PER_BURST; job += 1) {
      write('queue.publish', { values: [job] });
      write('queue.take', { lease: known.leases.at(-1), limit: 3 });
      write(random.pick(['queue.publish', 'queue.configure', 'queue.retry']));
      write(random.pick(['queue.ack', 'queue.release', 'queue.release']));
      this.#read({ op: 'queue.list' });
      this.#read({ op: 'queue.dead', queue });
      this.#apply([this.#advanceClock()]);
      this.#read({ op: 'queue.list' });
    }
  }

  /** Logs ticks as a leader does. Nodes accept any time, and skip a serial that is outdated. */
  #planTicks(): void {
    const jobs = this.#replica.listUnplanned();
    if (jobs.length === 0) return;
    this.#observe({ kind: 'unplanned' }, { jobs });
    const serials = [...new Set([1, ...jobs.map(({ serial }) => serial)])];
    const times = serials.map(() => this.#known.wallMs + this.#random.pick([-1000, 500, HOUR_MS]));
    this.#write({ op: 'queue.plan', serials, times });
  }

  #extend(request: Fields): Fields {
    const extended = this.#extendTo(8, extendToVersion8, this.#extendTo(7, extendRequest, request));
    return this.#extendTo(10, extendToVersion10, this.#extendTo(9, extendToVersion9, extended));
  }

  /** Before the switch to `version`, its requests are only offered to the leader. */
  #extendTo(version: number, extend: typeof extendRequest, request: Fields): Fields {
    if (this.#lastVersion < version) return request;
    const extended = extend(this.#random, request);
    if (this.#version >= version) return extended;
    if (extended !== request) this.#check(extended);
    return request;
  }

  #write(request: Fields): Fields {
    return this.#apply([{ kind: 'command', request }])[0] as Fields;
  }

  #propose(): Proposal {
    const [random, known] = [this.#random, this.#known];
    if (random.happens(0.15)) return this.#advanceClock();
    const repeated = random.happens(0.04) && pickRecent(random, this.#sessionWrites, 4);
    if (repeated) return { kind: 'command', request: repeated };
    const request = this.#extend(generateWrite(random, known));
    const session = pickRecent(random, known.sessions, 2);
    if (!session || request['op'].startsWith('session.') || random.happens(0.7))
      return { kind: 'command', request };
    const seq = this.#sessionWrites.length + 1;
    const acked = Math.max(0, seq - random.pick([1, 5, 50]));
    const chained = this.#extendTo(8, extendSessionWrite, { ...request, session, seq, acked });
    const inSession = this.#extendTo(10, addBehindBitmap, this.#extendTo(9, addBehind, chained));
    this.#sessionWrites.push(inSession);
    return { kind: 'command', request: inSession };
  }

  #advanceClock(): Proposal {
    const [random, known] = [this.#random, this.#known];
    if (random.happens(0.08)) {
      // Log time stops during an outage.
      known.wallMs += 2 * HOUR_MS;
      return { kind: 'clock', ms: 0, wallMs: known.wallMs };
    }
    const ms = random.happens(0.01) ? 25 * HOUR_MS : random.pick([0, 100, 100, 500, 2500]);
    // The wall clock also jumps when a leader with a wrong clock takes over.
    known.wallMs += ms + (random.happens(0.1) ? random.pick([5000, -5000]) : 0);
    return { kind: 'clock', ms, wallMs: random.happens(0.5) ? known.wallMs : undefined };
  }

  #apply(proposals: readonly Proposal[]): readonly Fields[] {
    for (const it of proposals) if (it.kind === 'command') this.#check(it.request);
    const outputs = this.#replica.apply(proposals);
    for (const [i, proposal] of proposals.entries()) {
      const output = outputs[i] as Fields;
      this.#observe(proposal, output);
      if (proposal.kind === 'command' && output['ok']) this.#learn(proposal.request, output);
    }
    return outputs;
  }

  #learn({ op, queue }: Fields, { lease, session, claim, ids = [], rev }: Fields): void {
    const known = this.#known;
    known.rev = rev ?? known.rev;
    if (op === 'lease.grant' || (op === 'lock.join' && lease)) known.leases.push(lease);
    if (op === 'session.open') known.sessions.push(session);
    for (const id of ids) known.jobs.push({ queue, id });
    if (!claim) return;
    const output = this.#replica.readClaim(queue, claim);
    this.#observe({ kind: 'claim', request: { queue, claim } }, output);
    const taken: readonly number[] = output['jobs'].map(({ id }: Fields) => id);
    if (taken.length > 0) known.claims.push({ queue, claim, ids: taken });
    for (const id of taken) known.jobs.push({ queue, id });
  }

  #read(request: Fields): Fields {
    const output = this.#replica.read(request);
    this.#observe({ kind: 'read', request }, output);
    const { queue, state } = request;
    if (output['next']) this.#known.cursor = { queue, state, after: output['next'] };
    return output;
  }

  #check(request: Fields): void {
    const isAccepted = this.#replica.accepts(request, this.#version);
    this.#observe({ kind: 'check', request }, { isAccepted });
  }

  #observe(input: Observation['input'], output: Fields): void {
    this.#observations.push({ version: this.#version, input, output });
  }
}
