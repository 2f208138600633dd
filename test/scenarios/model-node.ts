import { checkStep, factsOf } from '../../lib/diagnostics/invariants.ts';
import type { Input, Turn } from '../../lib/raft/input.ts';
import { isMember } from '../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { Outcome, Release, Write } from '../../lib/raft/output.ts';
import type { Settings } from '../../lib/raft/settings.ts';
import { begin } from '../../lib/raft/state/init.ts';
import type { RaftState } from '../../lib/raft/state/state.ts';
import type { View } from '../../lib/raft/state/status.ts';
import { step } from '../../lib/raft/step.ts';
import type { Configuration, Index, Millis, NodeId, Term } from '../../lib/raft/types.ts';
import type { History } from '../../lib/sim/checkers/hashed-log.ts';
import type { Oath, Oracle, Promised, Watched } from '../../lib/sim/checkers/safety.ts';
import { assert } from '../../lib/util/assert.ts';
import { configurationsOf, imageOf } from '../unit/raft/builders.ts';

export type Setup = {
  readonly id: NodeId;
  readonly configuration: Configuration;
  readonly settings: Settings;
  readonly disk: Promised;
};

/** What is written to the disk together, and the mail that may leave then. */
type Job = { readonly write: Write | null; readonly oaths: readonly Oath[] };

/** The core of one server with a disk and a client's desk, under the eyes of an oracle. */
export class ModelServer implements Watched {
  readonly id: NodeId;
  disk: Promised;
  /** What its own clock shows. */
  now: Millis = 0;
  isUp = true;
  readonly #setup: Setup;
  readonly #oracle: Oracle;
  log: History;
  state: RaftState;
  /** When it has to have a turn, by its own clock. */
  wakeAt: Millis;
  applied: Index = 0;
  /** What the disk has still to do, strictly in this order. */
  #jobs: Job[] = [];
  /** Proposals that became entries, by index, until that index is applied. */
  readonly #pending = new Map<Index, { readonly token: number; readonly term: Term }>();
  /** Tokens that the core has been given and has not answered yet, with what a read must see. */
  readonly #open = new Map<number, { readonly floor: Index }>();
  /** Tokens whose commands have taken effect, as far as clients of this server were told. */
  readonly done: number[] = [];

  constructor(setup: Setup, oracle: Oracle) {
    this.id = setup.id;
    this.disk = setup.disk;
    this.log = setup.disk.log;
    this.#setup = setup;
    this.#oracle = oracle;
    this.state = this.#begin();
    this.wakeAt = this.state.electionDeadline;
  }

  get view(): View {
    return this.state.view;
  }

  /** How much its disk has still to do. */
  get jobs(): number {
    return this.#jobs.length;
  }

  #begin(): RaftState {
    const { id, settings, configuration } = this.#setup;
    const { hard, log } = this.disk;
    this.log = log.upTo(log.last);
    this.applied = 0;
    this.#pending.clear();
    this.#open.clear();
    const { entries } = this.log;
    return begin({
      id,
      configurations: [{ index: 0, configuration }, ...configurationsOf(entries)],
      hasTakenPart: isMember(configuration, id),
      settings,
      seed: id,
      hard,
      log: imageOf(entries),
      applied: 0,
      now: this.now,
    });
  }

  /** One turn. Everything is carried out but the mail: `outcome.free` may go, oaths wait. */
  take(turn: Turn): Outcome {
    for (const input of turn.inputs) {
      if (input.kind === 'TransferAsked' || input.kind === 'Reconfigured') this.#opens(input.token);
      if (input.kind === 'Asked') for (const token of input.tokens) this.#opens(token);
      if (input.kind === 'Proposed') for (const { token } of input.proposals) this.#opens(token);
    }
    const before = factsOf(this.state);
    const outcome = step(this.state, turn);
    this.state = outcome.state;
    this.wakeAt = outcome.wakeAt;
    const { write, release, free, sworn } = outcome;
    this.log.put(write?.entries ?? []);
    checkStep(before, outcome);
    this.#oracle.judge(this, before, outcome);
    for (const envelope of free) this.#oracle.leaves(this, this.#swear(envelope));
    const oaths = sworn.map((envelope) => this.#swear(envelope));
    if (write || oaths.length > 0) this.#jobs.push({ write, oaths });
    this.#answer(outcome);
    if (release) this.#apply(release);
    return outcome;
  }

  /** One sync covers the first `count` jobs. @returns news for the core, and mail that may leave. */
  sync(count = this.jobs): {
    readonly receipts: readonly Input<'Stored'>[];
    readonly oaths: readonly Oath[];
  } {
    const done = this.#jobs.splice(0, count);
    for (const { write } of done) this.#write(write);
    const oaths = done.flatMap((job) => job.oaths);
    for (const oath of oaths) this.#oracle.leaves(this, oath);
    return { receipts: done.flatMap(({ write }) => (write ? [write.receipt] : [])), oaths };
  }

  #write(write: Write | null): void {
    if (write?.hard) this.disk = { ...this.disk, hard: write.hard };
    this.disk.log.put(write?.entries ?? []);
  }

  /** Everything is lost but the first `survivors` jobs of its disk, which nobody ever hears of. */
  crash(survivors: number): void {
    for (const { write } of this.#jobs.splice(0).slice(0, survivors)) this.#write(write);
    this.isUp = false;
  }

  restart(): void {
    if (this.isUp) throw new Error(`n${this.id} is not down`);
    this.isUp = true;
    this.state = this.#begin();
    this.wakeAt = this.state.electionDeadline;
  }

  /** An acknowledgement is of the log as it is now; one of a term that is over proves nothing. */
  #swear(envelope: Envelope): Oath {
    const { message: m } = envelope;
    const isAcknowledgement = m.kind === 'AppendEntriesReply' && m.result === 'matched';
    const isCurrent = m.term === this.view.term;
    return { envelope, proof: isAcknowledgement && isCurrent ? this.log.hashAt(m.index) : null };
  }

  #answer({ accepted, refused, readable, reconfigured, transferred }: Outcome): void {
    for (const { tokens, first, term } of accepted) {
      tokens.forEach((token, i) => {
        this.#closes(token);
        this.#pending.set(first + i, { token, term });
      });
    }
    for (const { tokens } of [...refused, ...transferred])
      for (const one of tokens) this.#closes(one);
    for (const { token } of reconfigured) this.#closes(token);
    for (const { tokens, index } of readable) {
      for (const token of tokens) {
        const floor = this.#closes(token);
        assert(
          index >= floor,
          `n${this.id} serves a read at ${index}; ${floor} was committed before`,
        );
      }
    }
  }

  #opens(token: number): void {
    this.#open.set(token, { floor: this.#oracle.committed });
  }

  #closes(token: number): Index {
    const opened = this.#open.get(token);
    assert(opened !== undefined, `n${this.id} answers token ${token} twice, or unasked`);
    this.#open.delete(token);
    return opened.floor;
  }

  #apply({ upTo }: Release): void {
    for (let index = this.applied + 1; index <= upTo; index += 1) {
      this.#oracle.applies(this, index);
      const pending = this.#pending.get(index);
      this.#pending.delete(index);
      if (pending?.term === this.log.termAt(index)) this.done.push(pending.token);
    }
    this.applied = upTo;
  }
}
