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
import { COVERAGE_POINTS, countCoverage } from '../coverage.ts';
import { readOpcode } from '../env/network.ts';
import { createCounters } from '../faults/kinds.ts';
import { CLUSTER, initialIncarnation } from '../identity.ts';
import type { Plan } from '../plan.ts';
import { invariant } from '../violation.ts';
import { LogTimeChecker } from './clocks.ts';
import { HashedLog } from './hashed-log.ts';
import { type DurableState, type ObservedNode, Oracle, type OutgoingMessage } from './safety.ts';

const READ_BYTES = 1 << 20;

/** Kinds of mail that have to wait for the disk, as numbers of the wire. */
const SYNC_OPCODES: ReadonlySet<number> = new Set(
  Object.entries(REQUIRES_SYNC).flatMap(([kind, requiresSync]) =>
    requiresSync ? [OPCODES[kind as keyof typeof REQUIRES_SYNC]] : [],
  ),
);

/** Holds what all servers of a run do against the rules, and what they have in common. */
export class ClusterChecker {
  readonly oracle: Oracle;
  readonly #nodes: ReadonlyMap<NodeId, NodeChecker>;
  readonly initialConfiguration: Configuration;
  readonly disksBefore: number;
  /** Servers that have lost their disks: what they promised, and what they say since then, does not count. */
  readonly untrusted = new Set<NodeId>();
  /** Servers whose disks have returned to an older state: their leaders may say so. */
  readonly rolledBack = new Set<NodeId>();
  readonly coverage = createCounters(COVERAGE_POINTS);
  /** Of each entry the checksum of the reply that applying it gave. */
  readonly #replies: number[] = [];
  /** Of states that were copied: what others must have who begin with a copy. */
  readonly #digests = new Map<Index, string>();

  /** @param ids of all servers that ever take part. */
  constructor(ids: readonly NodeId[], plan: Plan) {
    this.initialConfiguration = votersOnly(ids.slice(0, plan.size));
    this.disksBefore = plan.disksBefore;
    this.#nodes = new Map(ids.map((id) => [id, new NodeChecker(this, id)]));
    this.oracle = new Oracle(this.#nodes, this.untrusted, this.initialConfiguration);
  }

  /** What is known of a server; null if that does not count. */
  forNode(id: NodeId): NodeChecker | null {
    return this.untrusted.has(id) ? null : (this.#nodes.get(id) as NodeChecker);
  }

  /** The configurations that may come to decide, whatever happens next. */
  possibleConfigurations(): readonly Configuration[] {
    const { committed } = this.oracle;
    const configurations = [...this.#nodes.values()]
      // who was never added knows of no configuration
      .filter(({ id }) => this.hasJoined(id))
      .flatMap(({ log, disk }) => [
        ...log.configurationsSince(committed),
        ...disk.log.configurationsSince(committed),
      ])
      .map(({ configuration }) => configuration);
    // learners become voters by themselves
    return configurations.flatMap((configuration) => {
      const voters = [...new Set([...configuration.voters, ...configuration.promoting])];
      return configuration.promoting.length > 0
        ? [configuration, { ...configuration, voters }]
        : [configuration];
    });
  }

  /** A server that came later knows that it was added: its own log says so. */
  hasJoined(id: NodeId): boolean {
    const { configurations } = (this.#nodes.get(id) as NodeChecker).log;
    return configurations.some(({ configuration }) => isMember(configuration, id));
  }

  /** A server is told that it takes no part since the configuration at `at`, which must be so for good. */
  checkRemoval(id: NodeId, at: Index): void {
    const { committed, log } = this.oracle;
    const [latest] = log.configurationsSince(at);
    const isKnown = latest !== undefined && latest.index > 0 && at <= committed;
    const isRemoved = isKnown && !isMember(latest.configuration, id);
    invariant(
      isRemoved,
      `n${id} was notified of its removal at index ${at}, but is still a member`,
    );
    this.coverage.removed += 1;
  }

  /** All that was ever committed is in the log of this server. */
  checkHasCommitted(id: NodeId): void {
    this.oracle.checkHasCommitted(this.#nodes.get(id) as NodeChecker);
  }

  /** The state of a machine was copied: whoever has applied as much has the same. */
  recordSnapshot(index: Index, digest: string): void {
    const known = this.#digests.get(index) ?? digest;
    invariant(known === digest, `two state machines differ at applied index ${index}`);
    this.#digests.set(index, digest);
  }

  /** A machine jumps, to a state that another had after as many entries. */
  checkRestore(id: NodeId, index: Index, digest: string): void {
    if (this.untrusted.has(id)) return;
    const known = this.#digests.get(index);
    invariant(
      known === digest,
      `n${id} restored a snapshot at index ${index} that no node has taken`,
    );
    this.coverage.installed += 1;
  }

  /** An entry was applied, with the same reply on every server. */
  checkReply(id: NodeId, { index, reply }: Applied): void {
    const sum = reply === null ? 0 : checksum(pack(reply));
    this.#replies[index] ??= sum;
    const isSame = this.#replies[index] === sum;
    invariant(isSame, `n${id} produced a different reply to entry ${index} than other nodes`);
  }

  /** All entries up to one that a snapshot ends with. */
  committedPrefix({ index, term }: EntryId): HashedLog {
    const log = this.oracle.log.upTo(index);
    const isKnown = log.last === index && log.termAt(index) === term;
    invariant(isKnown, `a snapshot ends at ${index}/${term}, which is not a committed entry`);
    return log;
  }
}

/** Follows one server step by step, whatever its processes make of it. */
class NodeChecker implements ObservedNode {
  readonly id: NodeId;
  readonly #checker: ClusterChecker;
  log: HashedLog;
  disk: DurableState;
  /** Of the last turn, because the state itself moves on. */
  #facts: StateSummary | null = null;
  #clock = new LogTimeChecker();
  /** Mail that has been decided and has to leave in this order, once it may. */
  #awaitingSync: OutgoingMessage[] = [];
  /** The rev that was published last, of the process that runs now; null before the first. */
  #published: number | null = null;
  /** Revs of the snapshots that it was to install: changes may go on after each of them. */
  #snapshotRevs: number[] = [];
  /** Writes that the disk has been given and has not confirmed. */
  #pendingWrites: readonly LogWrite[] = [];

  constructor(checker: ClusterChecker, id: NodeId) {
    this.#checker = checker;
    this.id = id;
    this.log = new HashedLog(checker.initialConfiguration);
    this.disk = { hard: { term: 0, vote: null }, log: new HashedLog(checker.initialConfiguration) };
  }

  /** It must find what was called stored, and of the write that was under way all or nothing. */
  async checkRecovery({ store, hard, base, last, notes }: RecoveredLog): Promise<void> {
    const { coverage } = this.#checker;
    const log = this.#checker.committedPrefix(base);
    while (log.last < last.index) log.put(await store.read(log.last + 1, READ_BYTES));
    const found = { hard, log };
    const { disk } = this;
    const after = this.#afterPendingWrites(disk.log.upTo(disk.log.last));
    const [actual, minimum, maximum] = [found, disk, after].map(formatDurableState);
    const isBefore = actual === minimum;
    const isValid =
      isBefore || actual === maximum || isReplacedBySnapshot([disk, after], found, base);
    invariant(
      isValid,
      `n${this.id} recovered ${actual}; expected ${minimum}, or at most ${maximum}`,
    );
    if (notes.some((note) => note.includes('dropped'))) coverage.tornTail += 1;
    if (!isBefore) coverage.survivingWrite += 1;
    this.disk = isBefore ? disk : found;
    this.#pendingWrites = [];
    this.#awaitingSync = [];
    this.#published = null;
    this.#snapshotRevs = [];
    this.log = this.disk.log.upTo(this.disk.log.last);
  }

  onStart(state: RaftState): void {
    checkState(state);
    this.#clock = new LogTimeChecker(state.now);
    this.#facts = summarizeState(state);
  }

  /** A turn was taken, and nothing of it is carried out yet. */
  checkTurn(turn: Turn, outcome: Output): void {
    const { id } = this;
    const { coverage, oracle, rolledBack } = this.#checker;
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
    const isExplained = logRegressions.every((follower) => rolledBack.has(follower.id));
    const isExpected = isExplained && protocolErrors.length === logRegressions.length;
    invariant(
      isExpected,
      `n${id} reported a protocol error that no fault explains: ${protocolErrors.join()}`,
    );
    if (applyBatch?.install) {
      this.log = this.#checker.committedPrefix(applyBatch.install);
      this.#snapshotRevs.push(applyBatch.install.rev);
    }
    this.log.put(write?.entries ?? []);
    const before = this.#facts as StateSummary;
    checkStep(before, outcome);
    this.#clock.checkTurn(id, outcome);
    countCoverage(coverage, before, turn, outcome);
    oracle.checkTurn(this, before, outcome);
    this.#facts = summarizeState(state);
    const version = committedVersion(state);
    oracle.versions.checkUse(id, version);
    if (state.snapshot) oracle.versions.checkSnapshot(id, state.snapshot);
    for (const envelope of messages) oracle.checkSend(this, { envelope, ackedHash: null });
    for (const envelope of messagesAfterSync) {
      const { message: m } = envelope;
      const isAck =
        m.kind === 'AppendEntriesReply' && m.result === 'matched' && m.term === state.hard.term;
      const ackedHash = isAck ? this.log.hashAt(m.index) : null;
      this.#awaitingSync.push({ envelope, ackedHash, version });
    }
  }

  /** Mail is handed to the network: what was sworn must be on the disk by now. */
  checkSend(to: NodeId, frames: readonly Uint8Array[]): void {
    const { id } = this;
    const kind = readOpcode(frames);
    if (!SYNC_OPCODES.has(kind)) return;
    const outgoing = this.#awaitingSync.shift();
    const { envelope } = outgoing ?? {};
    invariant(
      outgoing !== undefined && envelope?.to === to && OPCODES[envelope.message.kind] === kind,
      `n${id} sent n${to} a message that requires fsync out of order, or without deciding it`,
    );
    const incarnation = initialIncarnation(id, this.#checker.disksBefore);
    const identity = { cluster: CLUSTER, node: id, incarnation };
    const [header = Buffer.alloc(0)] = encodeRaftMessage(envelope, identity, outgoing.version);
    const isDecided = frames[0] !== undefined && Buffer.compare(frames[0], header) === 0;
    invariant(isDecided, `n${id} sent n${to} a different message than its Raft core produced`);
    this.#checker.oracle.checkSend(this, outgoing);
  }

  /** Changes of keys are published in order, none left out but those that a snapshot stands for. */
  checkPublish(topic: string, body: Uint8Array): void {
    if (!topic.startsWith('kv.')) return;
    const event = decodeEvent(Buffer.from(topic), body);
    invariant(typeof event !== 'string', `n${this.id} published an event that cannot be decoded`);
    const rev = Number(event.event['rev']);
    const last = this.#published ?? rev - 1;
    const isNext = rev === last + 1 || (rev > last && this.#snapshotRevs.includes(rev - 1));
    invariant(isNext, `n${this.id} published rev ${rev} after rev ${last}`);
    this.#published = rev;
  }

  onWriteStart(writes: readonly LogWrite[]): void {
    invariant(
      this.#pendingWrites.length === 0,
      `n${this.id} started a log write before the previous one finished`,
    );
    this.#pendingWrites = writes;
  }

  onWriteDurable(): void {
    this.disk = this.#afterPendingWrites(this.disk.log);
    this.#pendingWrites = [];
  }

  /** What its disk holds once writes that are under way have reached it. @param log that they change. */
  #afterPendingWrites(log: HashedLog): DurableState {
    let { hard } = this.disk;
    for (const write of this.#pendingWrites) {
      hard = write.hard ?? hard;
      if (write.base) log = this.#checker.committedPrefix(write.base);
      log.put(write.entries);
    }
    return { hard, log };
  }

  /** Entries were applied: each where it belongs. */
  checkApply(entries: readonly Entry[], batch: readonly Applied[]): void {
    const { id } = this;
    const results = expandApplied(batch);
    const isComplete = results.length === entries.length;
    invariant(
      isComplete,
      `n${id} returned ${results.length} results for ${entries.length} entries`,
    );
    entries.forEach((entry, i) => {
      const result = results[i] as Applied;
      invariant(
        result.index === entry.index,
        `n${id} applied entry ${entry.index} as index ${result.index}`,
      );
      this.#checker.oracle.checkApply(this, result.index);
      this.#checker.checkReply(id, result);
    });
  }
}

/**
 * True for a log that has made way for a snapshot that was received: the process ended before it was
 * told to. Who never heard of the snapshot's term has not voted in it.
 */
function isReplacedBySnapshot(
  candidates: readonly DurableState[],
  { hard, log }: DurableState,
  base: EntryId,
): boolean {
  const isReplaced = ({ hard: previous, log: before }: DurableState): boolean => {
    const isSameVote = previous.term === hard.term && previous.vote === hard.vote;
    const isNew = hard.term === base.term && hard.term > previous.term && hard.vote === null;
    return before.hashAt(base.index) !== log.hashAt(base.index) && (isSameVote || isNew);
  };
  return log.last === base.index && candidates.some(isReplaced);
}

/** The same words only for the same. */
function formatDurableState({ hard, log }: DurableState): string {
  const name = log.hashAt(log.last)?.toString(16);
  return `term ${hard.term}, vote ${hard.vote} and ${log.last} entries (hash ${name})`;
}
