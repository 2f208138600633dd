import {
  checkState,
  type StateSummary,
  summarizeState,
} from '../../../lib/diagnostics/invariants.ts';
import { decodeEvent } from '../../../lib/protocol/events.ts';
import { encodeRaftMessage, OPCODES } from '../../../lib/protocol/peer/envelope.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import type { Entry } from '../../../lib/raft/log/entry.ts';
import { isMember, isVoter, votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { type Envelope, REQUIRES_SYNC } from '../../../lib/raft/message.ts';
import type { LogWrite, Output } from '../../../lib/raft/output.ts';
import { committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Configuration, EntryId, Index, NodeId } from '../../../lib/raft/types.ts';
import { readOpcode } from '../../../lib/sim/env/opcode.ts';
import { createCounters } from '../../../lib/sim/faults/kinds.ts';
import { CLUSTER, initialIncarnation } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { RecoveredLog } from '../../../lib/storage/log-store.ts';
import { COVERAGE_POINTS, countCoverage } from '../coverage.ts';
import { checkLeaderLease, LogTimeChecker, type TimedNode } from './clocks.ts';
import { HashedLog } from './hashed-log.ts';
import { type DurableState, type ObservedNode, Oracle, type OutgoingMessage } from './safety.ts';
import { checkStep } from './turn-invariants.ts';

const READ_BYTES = 1 << 20;

/** The opcodes of the messages that must wait for fsync. */
const SYNC_OPCODES: ReadonlySet<number> = new Set(
  Object.entries(REQUIRES_SYNC).flatMap(([kind, requiresSync]) =>
    requiresSync ? [OPCODES[kind as keyof typeof REQUIRES_SYNC]] : [],
  ),
);

/** Checks every node of a run, and the invariants that span nodes. */
export class ClusterChecker {
  readonly oracle: Oracle;
  readonly #nodes: ReadonlyMap<NodeId, NodeChecker>;
  /** The nodes whose leader leases are checked. A clock jump can end a lease before its leader knows. */
  readonly #timedNodes: readonly TimedNode[];
  readonly initialConfiguration: Configuration;
  /** The number of disks that each node had before this run. */
  readonly disksBefore: number;
  /**
   * Nodes whose data was lost, rolled back or copied. Their votes and acknowledgements are not
   * checked.
   */
  readonly untrusted: Set<NodeId>;
  /** The process that was started from a copy of a node's data, by the ID of that node. */
  readonly duplicates = new Map<NodeId, TimedNode>();
  /** Nodes whose disk was rolled back. A leader may report a log regression only for these. */
  readonly rolledBack = new Set<NodeId>();
  readonly coverage = createCounters(COVERAGE_POINTS);

  /** @param nodes every node that is ever part of the run. */
  constructor(nodes: readonly TimedNode[], plan: Plan, untrusted: Set<NodeId>) {
    const ids = nodes.map(({ id }) => id);
    this.untrusted = untrusted;
    this.#timedNodes = plan.clients.hasLeaseReads ? nodes : [];
    this.initialConfiguration = votersOnly(ids.slice(0, plan.size));
    this.disksBefore = plan.disksBefore;
    this.#nodes = new Map(ids.map((id) => [id, new NodeChecker(this, id)]));
    this.oracle = new Oracle(this.#nodes, this.untrusted, this.initialConfiguration);
  }

  /** Declares that the cluster starts at `version`, as after a restore. Call it before any node starts. */
  startAtVersion(version: number): void {
    // The logs of all nodes share this object.
    this.oracle.versions.recordCommit(Object.assign(this.initialConfiguration, { version }));
  }

  /** Returns the checker for a node, or null if the node is untrusted. */
  forNode(id: NodeId): NodeChecker | null {
    return this.untrusted.has(id) ? null : (this.#nodes.get(id) as NodeChecker);
  }

  /** Returns every configuration that could still take effect. */
  possibleConfigurations(): readonly Configuration[] {
    const { committed } = this.oracle;
    const configurations = [...this.#nodes.values()]
      // A node that was never added has no configuration.
      .filter((node) => node.hasJoined())
      .flatMap(({ log, disk }) => [
        ...log.configurationsSince(committed),
        ...disk.log.configurationsSince(committed),
      ])
      .map(({ configuration }) => configuration);
    // Learners that are being promoted become voters without another request.
    return configurations.flatMap((configuration) => {
      const voters = [...new Set([...configuration.voters, ...configuration.promoting])];
      return configuration.promoting.length > 0
        ? [configuration, { ...configuration, voters }]
        : [configuration];
    });
  }

  /**
   * Checks that the committed configuration at index `at` excludes a node that was notified of its
   * removal.
   */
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

  checkLease(id: NodeId): void {
    const trusted = this.#timedNodes.filter((node) => !this.untrusted.has(node.id));
    const holder = trusted.find((node) => node.id === id);
    if (holder) checkLeaderLease(holder, trusted, this.duplicates);
  }

  /** Checks that the node's log contains every committed entry. */
  checkHasCommitted(id: NodeId): void {
    this.oracle.checkHasCommitted(this.#nodes.get(id) as NodeChecker);
  }

  /** Returns the committed log up to the last entry of a snapshot. */
  committedPrefix({ index, term }: EntryId): HashedLog {
    const log = this.oracle.log.upTo(index);
    const isKnown = log.last === index && log.termAt(index) === term;
    invariant(isKnown, `a snapshot ends at ${index}/${term}, which is not a committed entry`);
    return log;
  }
}

/** Tracks the log and disk of one node across restarts, and checks each of its steps. */
export class NodeChecker implements ObservedNode {
  readonly id: NodeId;
  readonly #checker: ClusterChecker;
  log: HashedLog;
  disk: DurableState;
  /**
   * A copy of the relevant state after the last turn, because the core mutates the state in place.
   */
  #previousState: StateSummary | null = null;
  #clock = new LogTimeChecker();
  /** Messages that are waiting for fsync. They must be sent in this order. */
  #awaitingSync: OutgoingMessage[] = [];
  /**
   * The acknowledgements of a learner, which also wait until `index` is applied. Other messages may
   * overtake them, and a later one may replace them.
   */
  #awaitingApply: { readonly outgoing: OutgoingMessage; readonly index: Index }[] = [];
  /** For each acknowledgement that the core delays, the commit index of the turn that decided it. */
  #commitsAtDelay = new Map<RaftState['capacity']['delayedAcks'][number], Index>();
  /** The last index that the state machine has applied. */
  applied: Index = 0;
  #latest = { version: 1, isVoter: false };
  /** The last rev that the current process published, or null before the first. */
  #publishedRev: number | null = null;
  /** The revs of restored snapshots. Published changes may skip ahead to follow any of them. */
  #snapshotRevs: number[] = [];
  /** Writes that were submitted to the disk but are not yet durable. */
  #pendingWrites: readonly LogWrite[] = [];

  constructor(checker: ClusterChecker, id: NodeId) {
    this.#checker = checker;
    this.id = id;
    this.log = new HashedLog(checker.initialConfiguration);
    this.disk = { hard: { term: 0, vote: null }, log: new HashedLog(checker.initialConfiguration) };
  }

  /** Checks that recovery found every durable write, and all or none of the write in progress. */
  async checkRecovery({ store, hard, base, last, notes }: RecoveredLog): Promise<void> {
    const { coverage } = this.#checker;
    const log = this.#checker.committedPrefix(base);
    while (log.last < last.index) log.put(await store.read(log.last + 1, READ_BYTES));
    const found = { hard, log };
    const { disk } = this;
    const after = this.#afterPendingWrites(disk.log.upTo(disk.log.last));
    const [actual, minimum, maximum] = [found, disk, after].map(formatDurableState);
    const isUnchanged = actual === minimum;
    const isValid =
      isUnchanged || actual === maximum || isReplacedBySnapshot([disk, after], found, base);
    invariant(
      isValid,
      `n${this.id} recovered ${actual}; expected ${minimum}, or at most ${maximum}`,
    );
    if (notes.some((note) => note.includes('dropped'))) coverage.tornTail += 1;
    if (!isUnchanged) coverage.survivingWrite += 1;
    this.disk = isUnchanged ? disk : found;
    this.#pendingWrites = [];
    this.#awaitingSync = [];
    this.#awaitingApply = [];
    this.#commitsAtDelay.clear();
    this.#publishedRev = null;
    this.#snapshotRevs = [];
    this.log = this.disk.log.upTo(this.disk.log.last);
  }

  onStart(state: RaftState): void {
    checkState(state);
    this.applied = state.applyingIndex;
    this.#clock = new LogTimeChecker(state.now);
    this.#previousState = summarizeState(state);
  }

  /** Checks a turn before any of its output takes effect. */
  checkTurn(turn: Turn, output: Output): void {
    const { id } = this;
    const { coverage, duplicates, oracle, rolledBack } = this.#checker;
    const {
      state,
      write,
      applyBatch,
      messagesAfterSync,
      messages,
      protocolErrors,
      logRegressions,
    } = output;
    // Invalid messages never reach the core, so only an older copy of the data explains a protocol error.
    const isExplained = logRegressions.every(
      (it) => rolledBack.has(it.id) || duplicates.has(it.id),
    );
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
    const before = this.#previousState as StateSummary;
    checkStep(before, output);
    this.#clock.checkTurn(id, output);
    countCoverage(coverage, before, turn, output);
    oracle.checkTurn(this, before, output);
    this.#previousState = summarizeState(state);
    const version = committedVersion(state);
    oracle.versions.checkUse(id, version);
    for (const envelope of messages) oracle.checkSend(this, { envelope, ackedHash: null });
    this.#latest = { version, isVoter: isVoter(state.configuration, id) };
    for (const envelope of messagesAfterSync) this.#expectSend(envelope, state);
    this.#commitsAtDelay = new Map(
      state.capacity.delayedAcks.map((ack) => [ack, this.#commitsAtDelay.get(ack) ?? state.commit]),
    );
    this.#checker.checkLease(id);
  }

  /** A delayed acknowledgement need not wait for entries that were committed during its delay. */
  #findDueIndex(index: Index, { hard, commit }: RaftState): Index {
    const delayed = [...this.#commitsAtDelay].find(
      ([ack]) => ack.index === index && ack.term === hard.term,
    );
    return Math.min(index, delayed?.[1] ?? commit);
  }

  #expectSend(envelope: Envelope, state: RaftState): void {
    const { message: m } = envelope;
    const isAck = m.kind === 'AppendEntriesReply' && m.result === 'matched';
    const ackedHash = isAck && m.term === state.hard.term ? this.log.hashAt(m.index) : null;
    const outgoing = { envelope, ackedHash, version: this.#latest.version };
    if (!isAck || this.#latest.isVoter) this.#awaitingSync.push(outgoing);
    else this.#awaitingApply.push({ outgoing, index: this.#findDueIndex(m.index, state) });
  }

  /** Checks a message as it is sent. If it requires fsync, its data must be durable by now. */
  checkSend(to: NodeId, frames: readonly Uint8Array[]): void {
    const { id } = this;
    if (!SYNC_OPCODES.has(readOpcode(frames))) return;
    const incarnation = initialIncarnation(id, this.#checker.disksBefore);
    const identity = { cluster: CLUSTER, node: id, incarnation };
    const isSent = ({ envelope }: OutgoingMessage, version?: number): boolean => {
      const [header = Buffer.alloc(0)] = encodeRaftMessage(envelope, identity, version);
      return envelope.to === to && Buffer.compare(frames[0] as Uint8Array, header) === 0;
    };
    const [next] = this.#awaitingSync;
    if (next && isSent(next, next.version)) {
      this.#awaitingSync.shift();
      return this.#checker.oracle.checkSend(this, next);
    }
    // An acknowledgement that is flagged as not ready must be durable too, but need not be applied.
    const flagged = this.#awaitingApply.find(
      ({ outgoing }) =>
        'notReady' in outgoing.envelope.message && isSent(outgoing, outgoing.version),
    );
    if (flagged) return this.#checker.oracle.checkSend(this, flagged.outgoing);
    // It is encoded for the version of its own turn unless it was delayed.
    const at = this.#awaitingApply.findIndex(
      ({ outgoing }) =>
        isSent(outgoing, this.#latest.version) || isSent(outgoing, outgoing.version),
    );
    const delayed = this.#awaitingApply.splice(0, at + 1).at(-1);
    invariant(
      delayed !== undefined,
      `n${id} sent n${to} a message that requires fsync out of order, or without deciding it`,
    );
    invariant(
      this.#latest.isVoter || this.applied >= delayed.index,
      `n${id} is a learner, but acknowledged entry ${delayed.index} before it applied that`,
    );
    this.#checker.oracle.checkSend(this, delayed.outgoing);
  }

  /**
   * Checks that key changes are published in order, with gaps only where a snapshot was restored.
   */
  checkPublish(topic: string, body: Uint8Array): void {
    if (!topic.startsWith('kv.')) return;
    const event = decodeEvent(Buffer.from(topic), body);
    invariant(typeof event !== 'string', `n${this.id} published an event that cannot be decoded`);
    const rev = Number(event.event['rev']);
    const last = this.#publishedRev ?? rev - 1;
    const isNext = rev === last + 1 || (rev > last && this.#snapshotRevs.includes(rev - 1));
    invariant(isNext, `n${this.id} published rev ${rev} after rev ${last}`);
    this.#publishedRev = rev;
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

  /**
   * Returns the durable state once the pending writes complete.
   *
   * @param log the log before those writes. It is modified in place.
   */
  #afterPendingWrites(log: HashedLog): DurableState {
    let { hard } = this.disk;
    for (const write of this.#pendingWrites) {
      hard = write.hard ?? hard;
      if (write.base) log = this.#checker.committedPrefix(write.base);
      log.put(write.entries);
    }
    return { hard, log };
  }

  checkApply(entries: readonly Entry[]): void {
    for (const { index } of entries) {
      this.#checker.oracle.checkApply(this, index);
      this.applied = index;
    }
  }

  onRestore(index: Index): void {
    this.#checker.coverage.installed += 1;
    this.applied = index;
  }

  /** Returns true if the node's own log shows that it is or was a member. */
  hasJoined(): boolean {
    return this.log.configurations.some(({ configuration }) => isMember(configuration, this.id));
  }
}

/**
 * Returns true if recovery replaced the log with a received snapshot. That happens when the process
 * crashed after storing the snapshot but before truncating its log. A node that had not seen the
 * snapshot's term cannot have voted in it.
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

/** Formats a durable state. Equal strings mean equal states, so callers compare the strings. */
function formatDurableState({ hard, log }: DurableState): string {
  const logHash = log.hashAt(log.last)?.toString(16);
  return `term ${hard.term}, vote ${hard.vote} and ${log.last} entries (hash ${logHash})`;
}
