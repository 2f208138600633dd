import {
  checkState,
  checkStep,
  type StateSummary,
  summarizeState,
} from '../../diagnostics/invariants.ts';
import { decodeEvent } from '../../protocol/events.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { encodeRaftMessage, OPCODES } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import type { Entry } from '../../raft/log/entry.ts';
import { isMember, votersOnly } from '../../raft/membership/quorum.ts';
import { REQUIRES_SYNC } from '../../raft/message.ts';
import type { LogWrite, Output } from '../../raft/output.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Configuration, EntryId, Index, NodeId } from '../../raft/types.ts';
import type { RecoveredLog } from '../../storage/log-store.ts';
import { type Applied, expandApplied } from '../../storage/state-machine.ts';
import { checksum } from '../../util/checksum.ts';
import { countPlaces, PLACES } from '../coverage.ts';
import { kindOf } from '../env/network.ts';
import { countsOf } from '../faults/kinds.ts';
import { CLUSTER, incarnationOf } from '../identity.ts';
import type { Plan } from '../plan.ts';
import { rule } from '../violation.ts';
import { LogClock } from './clocks.ts';
import { History } from './hashed-log.ts';
import { type Oath, Oracle, type Promised, type Watched } from './safety.ts';

const READ_BYTES = 1 << 20;

/** Kinds of mail that have to wait for the disk, as numbers of the wire. */
const SWORN_KINDS: ReadonlySet<number> = new Set(
  Object.entries(REQUIRES_SYNC).flatMap(([kind, isSworn]) =>
    isSworn ? [OPCODES[kind as keyof typeof REQUIRES_SYNC]] : [],
  ),
);

/** Holds what all servers of a run do against the rules, and what they have in common. */
export class Judge {
  readonly oracle: Oracle;
  readonly #cases: ReadonlyMap<NodeId, Case>;
  readonly founded: Configuration;
  readonly disksBefore: number;
  /** Servers that have lost their disks: what they promised, and what they say since then, does not count. */
  readonly forgotten = new Set<NodeId>();
  /** Servers whose disks have returned to an older state: their leaders may say so. */
  readonly hasReturned = new Set<NodeId>();
  readonly places = countsOf(PLACES);
  /** Of each entry the checksum of the reply that applying it gave. */
  readonly #replies: number[] = [];
  /** Of states that were copied: what others must have who begin with a copy. */
  readonly #digests = new Map<Index, string>();

  /** @param ids of all servers that ever take part. */
  constructor(ids: readonly NodeId[], plan: Plan) {
    this.founded = votersOnly(ids.slice(0, plan.size));
    this.disksBefore = plan.disksBefore;
    this.#cases = new Map(ids.map((id) => [id, new Case(this, id)]));
    this.oracle = new Oracle(this.#cases, this.forgotten, this.founded);
  }

  /** What is known of a server; null if that does not count. */
  of(id: NodeId): Case | null {
    return this.forgotten.has(id) ? null : (this.#cases.get(id) as Case);
  }

  /** The configurations that may come to decide, whatever happens next. */
  possible(): readonly Configuration[] {
    const { committed } = this.oracle;
    const all = [...this.#cases.values()]
      // who was never added knows of no configuration
      .filter(({ id }) => this.hasComeIn(id))
      .flatMap(({ log, disk }) => [...log.since(committed), ...disk.log.since(committed)])
      .map(({ configuration }) => configuration);
    // learners become voters by themselves
    return all.flatMap((one) => {
      const voters = [...new Set([...one.voters, ...one.promoting])];
      return one.promoting.length > 0 ? [one, { ...one, voters }] : [one];
    });
  }

  /** A server that came later knows that it was added: its own log says so. */
  hasComeIn(id: NodeId): boolean {
    const { configurations } = (this.#cases.get(id) as Case).log;
    return configurations.some(({ configuration }) => isMember(configuration, id));
  }

  /** A server is told that it takes no part since the configuration at `at`, which must be so for good. */
  removed(id: NodeId, at: Index): void {
    const { committed, log } = this.oracle;
    const [one] = log.since(at);
    const isKnown = one !== undefined && one.index > 0 && at <= committed;
    const isOut = isKnown && !isMember(one.configuration, id);
    rule(isOut, `n${id} is told that ${at} has removed it, and it has not`);
    this.places.removed += 1;
  }

  /** All that was ever committed is in the log of this server. */
  remembers(id: NodeId): void {
    this.oracle.remembers(this.#cases.get(id) as Case);
  }

  /** The state of a machine was copied: whoever has applied as much has the same. */
  copied(index: Index, digest: string): void {
    const known = this.#digests.get(index) ?? digest;
    rule(known === digest, `two states that have applied ${index} entries differ`);
    this.#digests.set(index, digest);
  }

  /** A machine jumps, to a state that another had after as many entries. */
  installed(id: NodeId, index: Index, digest: string): void {
    if (this.forgotten.has(id)) return;
    const known = this.#digests.get(index);
    rule(known === digest, `n${id} installs up to ${index} what nobody has had there`);
    this.places.installed += 1;
  }

  /** An entry was applied, with the same reply on every server. */
  replied(id: NodeId, { index, reply }: Applied): void {
    const sum = reply === null ? 0 : checksum(pack(reply));
    this.#replies[index] ??= sum;
    const isSame = this.#replies[index] === sum;
    rule(isSame, `n${id} replies to entry ${index} other than those before it`);
  }

  /** All entries up to one that a snapshot ends with. */
  upTo({ index, term }: EntryId): History {
    const log = this.oracle.log.upTo(index);
    const isKnown = log.last === index && log.termAt(index) === term;
    rule(isKnown, `a snapshot ends with ${index}/${term}, which nobody has committed`);
    return log;
  }
}

/** Follows one server step by step, whatever its processes make of it. */
class Case implements Watched {
  readonly id: NodeId;
  readonly #judge: Judge;
  log: History;
  disk: Promised;
  /** Of the last turn, because the state itself moves on. */
  #facts: StateSummary | null = null;
  #clock = new LogClock();
  /** Mail that has been decided and has to leave in this order, once it may. */
  #oaths: Oath[] = [];
  /** The rev that was published last, of the process that runs now; null before the first. */
  #published: number | null = null;
  /** Revs of the snapshots that it was to install: changes may go on after each of them. */
  #jumps: number[] = [];
  /** Writes that the disk has been given and has not confirmed. */
  #begun: readonly LogWrite[] = [];

  constructor(judge: Judge, id: NodeId) {
    this.#judge = judge;
    this.id = id;
    this.log = new History(judge.founded);
    this.disk = { hard: { term: 0, vote: null }, log: new History(judge.founded) };
  }

  /** It must find what was called stored, and of the write that was under way all or nothing. */
  async recovered({ store, hard, base, last, notes }: RecoveredLog): Promise<void> {
    const { places } = this.#judge;
    const log = this.#judge.upTo(base);
    while (log.last < last.index) log.put(await store.read(log.last + 1, READ_BYTES));
    const found = { hard, log };
    const { disk } = this;
    const after = this.#afterwards(disk.log.upTo(disk.log.last));
    const [its, least, most] = [found, disk, after].map(tellPromised);
    const isBefore = its === least;
    const isRight = isBefore || its === most || isAnew([disk, after], found, base);
    rule(
      isRight,
      `n${this.id} recovers ${its}; its disk had promised ${least}, and at most ${most}`,
    );
    if (notes.some((note) => note.includes('dropped'))) places.tornTail += 1;
    if (!isBefore) places.survivingWrite += 1;
    this.disk = isBefore ? disk : found;
    this.#begun = [];
    this.#oaths = [];
    this.#published = null;
    this.#jumps = [];
    this.log = this.disk.log.upTo(this.disk.log.last);
  }

  began(state: RaftState): void {
    checkState(state);
    this.#clock = new LogClock(state.now);
    this.#facts = summarizeState(state);
  }

  /** A turn was taken, and nothing of it is carried out yet. */
  seen(turn: Turn, outcome: Output): void {
    const { id } = this;
    const { places, oracle, hasReturned } = this.#judge;
    const {
      state,
      write,
      applyBatch,
      messagesAfterSync,
      messages,
      protocolErrors,
      logRegressions,
    } = outcome;
    // whoever could say what is not true is a stranger, and strangers are not heard
    const isBlamed = logRegressions.every((one) => hasReturned.has(one.id));
    const isTrue = isBlamed && protocolErrors.length === logRegressions.length;
    rule(isTrue, `n${id} is told what cannot be true: ${protocolErrors.join()}`);
    if (applyBatch?.install) {
      this.log = this.#judge.upTo(applyBatch.install);
      this.#jumps.push(applyBatch.install.rev);
    }
    this.log.put(write?.entries ?? []);
    const before = this.#facts as StateSummary;
    checkStep(before, outcome);
    this.#clock.seen(id, outcome);
    countPlaces(places, before, turn, outcome);
    oracle.judge(this, before, outcome);
    this.#facts = summarizeState(state);
    const version = committedVersion(state);
    oracle.versions.uses(id, version);
    if (state.snapshot) oracle.versions.holds(id, state.snapshot);
    for (const envelope of messages) oracle.leaves(this, { envelope, proof: null });
    for (const envelope of messagesAfterSync) {
      const { message: m } = envelope;
      const isProof =
        m.kind === 'AppendEntriesReply' && m.result === 'matched' && m.term === state.hard.term;
      const proof = isProof ? this.log.hashAt(m.index) : null;
      this.#oaths.push({ envelope, proof, version });
    }
  }

  /** Mail is handed to the network: what was sworn must be on the disk by now. */
  mailLeaves(to: NodeId, frames: readonly Uint8Array[]): void {
    const { id } = this;
    const kind = kindOf(frames);
    if (!SWORN_KINDS.has(kind)) return;
    const oath = this.#oaths.shift();
    const { envelope } = oath ?? {};
    rule(
      oath !== undefined && envelope?.to === to && OPCODES[envelope.message.kind] === kind,
      `n${id} sends n${to} sworn mail that it has not decided, or not in the order it decided`,
    );
    const incarnation = incarnationOf(id, this.#judge.disksBefore);
    const identity = { cluster: CLUSTER, node: id, incarnation };
    const [header = Buffer.alloc(0)] = encodeRaftMessage(envelope, identity, oath.version);
    const isDecided = frames[0] !== undefined && Buffer.compare(frames[0], header) === 0;
    rule(isDecided, `n${id} sends n${to} other than it has decided`);
    this.#judge.oracle.leaves(this, oath);
  }

  /** Changes of keys are published in order, none left out but those that a snapshot stands for. */
  published(topic: string, body: Uint8Array): void {
    if (!topic.startsWith('kv.')) return;
    const event = decodeEvent(Buffer.from(topic), body);
    rule(typeof event !== 'string', `n${this.id} publishes what is no event`);
    const rev = Number(event.event['rev']);
    const last = this.#published ?? rev - 1;
    const isNext = rev === last + 1 || (rev > last && this.#jumps.includes(rev - 1));
    rule(isNext, `n${this.id} publishes rev ${rev} after ${last}`);
    this.#published = rev;
  }

  begun(writes: readonly LogWrite[]): void {
    rule(this.#begun.length === 0, `n${this.id} begins a commit before the last one is over`);
    this.#begun = writes;
  }

  stored(): void {
    this.disk = this.#afterwards(this.disk.log);
    this.#begun = [];
  }

  /** What its disk holds once writes that are under way have reached it. @param log that they change. */
  #afterwards(log: History): Promised {
    let { hard } = this.disk;
    for (const write of this.#begun) {
      hard = write.hard ?? hard;
      if (write.base) log = this.#judge.upTo(write.base);
      log.put(write.entries);
    }
    return { hard, log };
  }

  /** Entries were applied: each where it belongs. */
  applied(entries: readonly Entry[], batch: readonly Applied[]): void {
    const { id } = this;
    const done = expandApplied(batch);
    const isEach = done.length === entries.length;
    rule(isEach, `n${id} applies ${entries.length} entries as ${done.length}`);
    entries.forEach((entry, i) => {
      const one = done[i] as Applied;
      rule(one.index === entry.index, `n${id} applies entry ${entry.index} as ${one.index}`);
      this.#judge.oracle.applies(this, one.index);
      this.#judge.replied(id, one);
    });
  }
}

/**
 * True for a log that has made way for a snapshot that was received: the process ended before it was
 * told to. Who never heard of the snapshot's term has not voted in it.
 */
function isAnew(promised: readonly Promised[], { hard, log }: Promised, base: EntryId): boolean {
  const isOther = ({ hard: past, log: before }: Promised): boolean => {
    const isPast = past.term === hard.term && past.vote === hard.vote;
    const isNew = hard.term === base.term && hard.term > past.term && hard.vote === null;
    return before.hashAt(base.index) !== log.hashAt(base.index) && (isPast || isNew);
  };
  return log.last === base.index && promised.some(isOther);
}

/** The same words only for the same. */
function tellPromised({ hard, log }: Promised): string {
  const name = log.hashAt(log.last)?.toString(16);
  return `term ${hard.term}, vote ${hard.vote} and ${log.last} entries (${name})`;
}
