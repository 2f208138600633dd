import type { Input } from '../../../lib/raft/input.ts';
import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { Output, SnapshotAction } from '../../../lib/raft/output.ts';
import type { RaftSettings } from '../../../lib/raft/settings.ts';
import type { Index, Member, Millis, NodeId } from '../../../lib/raft/types.ts';
import { createMember } from '../../../lib/sim/identity.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { formatNode } from '../../scenarios/format.ts';
import { ModelNode } from '../../scenarios/model-node.ts';
import { HashedLog } from '../../sim/checkers/hashed-log.ts';
import { Oracle } from '../../sim/checkers/safety.ts';
import { SETTINGS } from '../../unit/raft/builders.ts';

export const TICK_MS = SETTINGS.heartbeatMs / 2;

/** The probability of each fault for a single message. */
export type MessageFaults = Readonly<Record<'drop' | 'duplicate' | 'late', number>>;
export const NO_MESSAGE_FAULTS: MessageFaults = { drop: 0, duplicate: 0, late: 0 };

export type Partition = { readonly endMs: Millis; isCut(from: NodeId, to: NodeId): boolean };

/** A node, with the inputs that are on their way to it. */
export class StepNode extends ModelNode {
  inbox: { readonly at: Millis; readonly input: Input }[] = [];
  blockedUntil: Millis = 0;
  /** The probability that the disk completes writes in a tick. */
  syncProbability = 1;
  /** The time that the messages of this node take. */
  delayMs: Millis = 0;

  override toString(): string {
    return formatNode(this.status, (index) => this.log.termAt(index));
  }
}

/** Connects bare Raft cores through a network that works in ticks. The oracle checks every turn. */
export class StepCluster {
  readonly prng: Prng;
  readonly oracle: Oracle;
  /** The initial voters, followed by a node that may be added. */
  readonly nodes: readonly StepNode[];
  now: Millis = 0;
  /** The node that was partitioned last. Other faults favor it, so that they coincide. */
  victim: StepNode | null = null;
  messageFaults = NO_MESSAGE_FAULTS;
  partition: Partition | null = null;
  /** Receives each turn before it runs. */
  onTurn: (node: StepNode, inputs: readonly Input[]) => void = () => {};
  readonly #version: number;
  /**
   * The highest index that any node has applied, which a later read must see. A leader with a slow
   * disk may have committed more, but it reports none of that before its own copy is durable.
   */
  #visibleIndex: Index = 0;
  #lastRequestId = 0;

  constructor(prng: Prng) {
    this.prng = prng;
    this.#version = prng.pick([PREVIOUS_VERSION, NEWEST_VERSION]);
    const ids = Array.from({ length: prng.pick([1, 2, 3, 3, 3, 3, 4, 5]) + 1 }, (_, i) => i + 1);
    const members = ids.slice(0, -1).map((id) => this.createMember(id));
    const configuration = { ...bootstrapConfiguration(members), version: this.#version };
    const nodes = new Map<NodeId, StepNode>();
    this.oracle = new Oracle(nodes, new Set(), configuration);
    const getMinReadIndex = (): Index => this.#visibleIndex;
    const common = { configuration, getMinReadIndex, needsAllVoters: prng.happens(0.1) };
    for (const id of ids) {
      const disk = { hard: { term: 0, vote: null }, log: new HashedLog(configuration) };
      const own = { id, disk, settings: generateSettings(prng), seed: prng.integer(1, 2 ** 31) };
      nodes.set(id, new StepNode({ ...common, ...own }, this.oracle));
      this.oracle.versions.recordSupport(id, this.#version);
    }
    this.nodes = [...nodes.values()];
  }

  /** The running nodes that consider themselves leader. */
  get leaders(): readonly StepNode[] {
    return this.nodes.filter(({ isUp, status }) => isUp && status.role === 'leader');
  }

  createMember(id: NodeId): Member {
    return { ...createMember(id), version: this.#version };
  }

  createRequestId(): number {
    this.#lastRequestId += 1;
    return this.#lastRequestId;
  }

  submit(node: StepNode, input: Input, delayMs: Millis = 0): void {
    if (node.isUp) node.inbox.push({ at: this.now + delayMs, input });
  }

  tick(): void {
    this.now += TICK_MS;
    if (this.partition && this.partition.endMs <= this.now) this.partition = null;
    for (const node of this.nodes) {
      node.now = this.now;
      if (!node.isUp || node.blockedUntil > this.now) continue;
      if (node.jobs > 0 && this.prng.happens(node.syncProbability))
        this.#sync(node, this.prng.pick([1, node.jobs]));
      const inputs = node.inbox.filter(({ at }) => at <= this.now).map(({ input }) => input);
      node.inbox = node.inbox.filter(({ at }) => at > this.now);
      if (inputs.length === 0 && node.wakeAt > this.now) continue;
      do this.#runTurn(node, inputs.splice(0, this.prng.pick([1, inputs.length])));
      while (inputs.length > 0);
    }
  }

  #sync(node: StepNode, jobs: number): void {
    const { acks, deferred } = node.sync(jobs);
    for (const ack of acks) this.submit(node, ack);
    for (const { envelope } of deferred) this.#send(node, envelope);
  }

  #runTurn(node: StepNode, inputs: readonly Input[]): void {
    this.onTurn(node, inputs);
    const output = node.runTurn({ now: this.now, inputs });
    this.#visibleIndex = Math.max(this.#visibleIndex, node.applied);
    const [error] = output.protocolErrors;
    invariant(error === undefined, `n${node.id} reported a protocol error: ${error}`);
    this.#handleOutput(node, output);
  }

  #handleOutput(node: StepNode, { messages, heartbeat, loads, snapshotActions }: Output): void {
    for (const envelope of messages) this.#send(node, envelope);
    for (const { id: to } of this.nodes)
      if (heartbeat && to !== node.id) this.#send(node, { from: node.id, to, message: heartbeat });
    for (const { to, from } of loads) {
      const entries = node.log.entries.slice(from - 1, from + this.prng.integer(0, 8));
      this.submit(node, { kind: 'EntriesLoaded', to, entries }, this.#drawLateness());
    }
    for (const action of snapshotActions) this.#transferSnapshot(node, action);
  }

  /** A snapshot travels as one chunk, and its sender only guesses whether it has arrived. */
  #transferSnapshot(node: StepNode, action: SnapshotAction): void {
    if (action.kind === 'chunk') {
      this.#sync(node, node.jobs);
      this.#runTurn(node, [{ kind: 'SnapshotReceived', snapshot: action.message.snapshot }]);
    }
    if (action.kind !== 'send') return;
    const { to, term, snapshot } = action;
    const chunk = new Uint8Array(snapshot.bytes);
    const message = { kind: 'InstallSnapshot', term, snapshot, offset: 0, chunk } as const;
    this.#send(node, { from: node.id, to, message });
    const result = { to, term, index: snapshot.index, ok: this.prng.happens(0.7) };
    this.submit(node, { kind: 'SnapshotSendFinished', ...result }, this.prng.between(0, 200));
  }

  #send(sender: StepNode, { from, to, message }: Envelope): void {
    const { prng, messageFaults } = this;
    const receiver = this.nodes[to - 1] as StepNode;
    if (!receiver.isUp || this.partition?.isCut(from, to) || prng.happens(messageFaults.drop)) {
      if (prng.happens(0.1)) this.submit(sender, { kind: 'Unreachable', peer: to });
      return;
    }
    const entries = message.kind === 'AppendEntries' ? message.entries : [];
    // Every fourth command stands for a delete.
    const costs = entries.map(({ bytes, kind, index }) => ({
      bytes,
      addsData: kind === 'command' && index % 4 > 0,
    }));
    const input = { kind: 'Received', from, message, ...(prng.happens(0.8) && { costs }) } as const;
    do this.submit(receiver, input, sender.delayMs + this.#drawLateness());
    while (prng.happens(messageFaults.duplicate));
  }

  #drawLateness(): Millis {
    const isLate = this.prng.happens(this.messageFaults.late);
    return isLate ? 4 * SETTINGS.electionMsMax * this.prng.between(0, 1) ** 3 : 0;
  }
}

/** Each node has limits of its own, as during a rolling change of the settings. */
function generateSettings(prng: Prng): RaftSettings {
  const messageBytesMax = prng.pick([1, 200, 1 << 16]);
  return {
    ...SETTINGS,
    messageBytesMax,
    windowBytesMax: prng.pick([messageBytesMax, 1 << 20]),
    releasesEntries: true,
    inflightMessagesMax: prng.pick([1, 2, 8]),
    inflightBytesMax: prng.pick([200, 1 << 20]),
    uncommittedBytesMax: prng.pick([1000, 1 << 20]),
    keepEntries: prng.pick([0, 3, 50]),
  };
}
