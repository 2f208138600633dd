import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { Build } from './build.ts';
import { type Fields, type Proposal, Replica } from './replica.ts';
import {
  generateRead,
  generateWrite,
  HOUR_MS,
  Knowledge,
  NEWER_REQUESTS,
  pickRecent,
} from './requests.ts';

/** The cluster versions of the first and the second half of a log. */
export type Versions = readonly [first: number, second: number];
export const LOG_VERSIONS: readonly Versions[] = [
  [5, 5],
  [5, 6],
  [6, 6],
];

/** Something that a replica was asked to do, and its result, which every build must agree on. */
export type Observation = {
  readonly version: number;
  readonly input:
    | Proposal
    | { readonly kind: 'read' | 'check' | 'claim'; readonly request: Fields }
    | { readonly kind: 'digest' };
  readonly output: Fields;
};

const BATCHES = 400;
const BATCHES_PER_DIGEST = 10;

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
  #clusterId = 1;

  constructor(replica: Replica, random: Prng) {
    this.#replica = replica;
    this.#random = random;
  }

  run([first, second]: Versions): readonly Observation[] {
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
      this.#read(generateRead(random, this.#known));
      if (batch % BATCHES_PER_DIGEST === 0)
        this.#observe({ kind: 'digest' }, this.#replica.digest());
      if (random.happens(0.02)) this.#replica.reopen();
      if (!random.happens(0.002)) continue;
      // A restore gives the cluster a new ID.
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
    const write = (request: Fields): void => this.#apply([{ kind: 'command', request }]);
    write({ op: 'lease.grant', ttl: 2000 });
    const lease = this.#known.leases.at(-1);
    for (let i = 0; i < 3; i += 1) {
      write({ op: 'queue.publish', queue: 'backlog', values: Array(520).fill(i) });
      write({ op: 'queue.take', queue: 'backlog', lease, limit: 1000 });
    }
  }

  #propose(): Proposal {
    const [random, known] = [this.#random, this.#known];
    if (random.happens(0.15)) return this.#advanceClock();
    const repeated = random.happens(0.04) && pickRecent(random, this.#sessionWrites, 4);
    if (repeated) return { kind: 'command', request: repeated };
    const request = generateWrite(random, known);
    const session = pickRecent(random, known.sessions, 2);
    if (!session || request['op'].startsWith('session.') || random.happens(0.7))
      return { kind: 'command', request };
    const seq = this.#sessionWrites.length + 1;
    const acked = Math.max(0, seq - random.pick([1, 5, 50]));
    const inSession = { ...request, session, seq, acked };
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

  #apply(proposals: readonly Proposal[]): void {
    for (const it of proposals) if (it.kind === 'command') this.#check(it.request);
    const outputs = this.#replica.apply(proposals);
    for (const [i, proposal] of proposals.entries()) {
      const output = outputs[i] as Fields;
      this.#observe(proposal, output);
      if (proposal.kind === 'command' && output['ok']) this.#learn(proposal.request, output);
    }
  }

  #learn({ op, queue }: Fields, { lease, session, claim, ids = [], rev }: Fields): void {
    const known = this.#known;
    known.rev = rev ?? known.rev;
    if (op === 'lease.grant') known.leases.push(lease);
    if (op === 'session.open') known.sessions.push(session);
    for (const id of ids) known.jobs.push({ queue, id });
    if (!claim) return;
    const output = this.#replica.readClaim(queue, claim);
    this.#observe({ kind: 'claim', request: { queue, claim } }, output);
    const taken: readonly number[] = output['jobs'].map(({ id }: Fields) => id);
    if (taken.length > 0) known.claims.push({ queue, claim, ids: taken });
    for (const id of taken) known.jobs.push({ queue, id });
  }

  #read(request: Fields): void {
    const output = this.#replica.read(request);
    this.#observe({ kind: 'read', request }, output);
    const { queue, state } = request;
    if (output['next']) this.#known.cursor = { queue, state, after: output['next'] };
  }

  #check(request: Fields): void {
    const isAccepted = this.#replica.accepts(request, this.#version);
    this.#observe({ kind: 'check', request }, { isAccepted });
  }

  #observe(input: Observation['input'], output: Fields): void {
    this.#observations.push({ version: this.#version, input, output });
  }
}
