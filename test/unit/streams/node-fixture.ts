import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { decodeHeartbeat, HEARTBEAT_TOPIC } from '../../../lib/protocol/events.ts';
import {
  decodePeerMessage,
  encodeRaftMessage,
  type PeerMessage,
} from '../../../lib/protocol/peer/envelope.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { LogWrite } from '../../../lib/raft/output.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Configuration, EntryId } from '../../../lib/raft/types.ts';
import { ShutdownSignal } from '../../../lib/server/common/shutdown-signal.ts';
import type { NodeContext } from '../../../lib/server/context.ts';
import { type NodeListener, runPipeline } from '../../../lib/sim/env/pipeline.ts';
import { startThreadedNode } from '../../../lib/sim/env/worker.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { ClientRoute } from '../../../lib/transport/network.ts';
import { type Logger, SILENT } from '../../../lib/util/logger.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createMemoryStateMachine, LIMITS } from '../kv/state-machine-fixture.ts';
import { SETTINGS } from '../raft/builders.ts';

/**
 * A fixture that runs the real pipeline as node 1 of three, with a fake clock, network and log.
 * Tests act as clients, peers and the disk, and observe the node only from the outside.
 */

export const ALICE: ClientRoute = { route: Buffer.from('alice'), envelope: [] };
export const BOB: ClientRoute = { route: Buffer.from('bob'), envelope: [] };
export const REQ: ClientRoute = { route: Buffer.from('req'), envelope: [Buffer.alloc(0)] };

export const put = (id: number, args: object = {}): Buffer =>
  encodeRequest(id, 'put', { key: 'k', value: id, ...args });
export const get = (id: number, args: object = {}): Buffer =>
  encodeRequest(id, 'get', { key: 'k', ...args });

export const member = (id: number) => ({
  id,
  peer: `tcp://127.0.0.1:${7100 + id}`,
  client: `tcp://127.0.0.1:${7200 + id}`,
  events: `tcp://127.0.0.1:${7300 + id}`,
  incarnation: null,
});
export const identityOf = (node: number) => ({ cluster: 'test', node, incarnation: node * 11 });

/** A log that syncs immediately or, if `isSyncManual` is set, when the test calls `finishSync`. */
class FakeLog implements Pick<LogStore, 'commit' | 'read'> {
  readonly #entries: Entry[] = [];
  readonly #trace: string[];
  /** The sync in progress. */
  #pendingSync: { done: () => void; fail: (reason: Error) => void } | null = null;
  isSyncManual = false;

  constructor(trace: string[]) {
    this.#trace = trace;
  }

  commit(writes: readonly LogWrite[]): Promise<void> | void {
    const entries = writes.flatMap((write) => write.entries);
    for (const entry of entries) this.#entries.splice(entry.index - 1, Infinity, entry);
    this.#trace.push(`write ${entries.length} entries`);
    if (!this.isSyncManual) return;
    return new Promise((resolve, reject) => {
      this.#pendingSync = { done: resolve, fail: reject };
    });
  }

  finishSync(): void {
    this.#pendingSync?.done();
  }

  failSync(reason: Error): void {
    this.#pendingSync?.fail(reason);
  }

  async read(from: number): Promise<readonly Entry[]> {
    return this.#entries.slice(from - 1, from + 9);
  }

  bytesAfter(): number {
    return 0;
  }
}

type Options = {
  /** Runs the client service behind a worker channel, as in the threaded runtime. */
  readonly isThreaded?: boolean;
  readonly pendingRequests?: number;
  readonly logger?: Logger;
  /** Overrides for the initial Raft configuration. */
  readonly configuration?: Partial<Configuration>;
};

export function createNodeFixture({
  isThreaded,
  pendingRequests = 100,
  logger = SILENT,
  configuration,
}: Options = {}) {
  const trace: string[] = [];
  const network = new FakeNetwork();
  const clock = manualClock(1000);
  const log = new FakeLog(trace);
  const stateMachine = createMemoryStateMachine({ ...LIMITS, digestEvery: 4 });
  const shutdownSignal = new ShutdownSignal();
  const context = {
    clock,
    network,
    log: log as unknown as LogStore,
    stateMachine,
    logger,
    identity: identityOf(1),
    endpoints: member(1),
    configuredNodes: [],
    isJoining: false,
    persistIdentity: () => {},
    limits: { valueBytes: 1 << 20, recordBytes: 2 << 20, pendingRequests, pendingBytes: 1 << 20 },
    version: '1.2.3',
    firstInternalId: 1,
    startedAt: 0,
    shutdown: shutdownSignal,
  } satisfies NodeContext;
  const initialConfiguration = {
    ...bootstrapConfiguration([1, 2, 3].map(member)),
    ...configuration,
  };
  const configurations = [{ index: 0, configuration: initialConfiguration }];
  const initialState = createState({
    id: 1,
    configurations,
    settings: SETTINGS,
    seed: 7,
    now: 1000,
  });
  const exitReasons: unknown[] = [];
  let status: RaftStatus | null = null;
  const peers = new FakePeers(network, trace);
  const listener: NodeListener = {
    onOutput: (output) => {
      status = output.status;
    },
    onError: (reason) => exitReasons.push(reason),
    onComplete: () => exitReasons.push('complete'),
  };
  const running = isThreaded
    ? startThreadedNode(initialState, context, { attach: () => {} }, listener)
    : runPipeline(initialState, context, listener);

  /** Runs the event loop until the node is idle, without advancing the clock. */
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 12; i += 1) {
      await new Promise(setImmediate);
      clock.runDeferred();
    }
  };
  const advance = async (ms: number): Promise<void> => {
    for (let remainingMs = ms; remainingMs > 0; remainingMs -= 25) {
      clock.advance(Math.min(remainingMs, 25));
      peers.sendHeartbeat();
      await settle();
    }
  };
  return {
    trace,
    network,
    clock,
    log,
    stateMachine,
    peers,
    exitReasons,
    running,
    settle,
    advance,
    shutdown: () => shutdownSignal.request(),
    getStatus: () => status as RaftStatus,
    /** Sends a client message, and returns all replies sent since the last call. */
    async request(client: ClientRoute, ...frames: readonly Buffer[]): Promise<readonly unknown[]> {
      network.fromClients.push({ client, frames });
      await settle();
      return network.takeReplies();
    },
    /** Advances the clock until the node has won an election. */
    async becomeLeader(): Promise<void> {
      for (let ms = 0; status?.role !== 'leader'; ms += 25) {
        if (ms > 60_000) throw new Error('the node did not become the leader within a minute');
        await advance(25);
      }
      await settle();
      trace.length = 0;
    },
    /** Delivers a peer message to the node. */
    async receive(frames: readonly Uint8Array[]): Promise<void> {
      network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
      await settle();
    },
  };
}

/** Plays the roles of all other nodes. */
class FakePeers {
  /**
   * If true, the peers act as healthy followers that persist everything. If false, they are silent.
   */
  isResponding = true;
  /** If false, the peers vote but do not acknowledge entries. */
  isWriting = true;
  /** The peers that stay silent regardless of `isResponding`. */
  readonly silent = new Set<number>();
  /** The peer that is the leader, if any. It sends heartbeats as the clock advances. */
  leader: { readonly id: number; readonly term: number } | null = null;
  /** The messages received other than Raft messages: forwarded requests, replies and handshakes. */
  readonly #received: { readonly to: number; readonly peerMessage: PeerMessage }[] = [];
  readonly #network: FakeNetwork;
  readonly #lastEntryByPeer = new Map<number, EntryId>();

  constructor(network: FakeNetwork, trace: string[]) {
    this.#network = network;
    const { publish } = network;
    network.publish = (topic, body) => {
      publish.call(network, topic, body);
      if (topic === HEARTBEAT_TOPIC) this.#onHeartbeat(Buffer.from(topic), body);
    };
    network.toPeer = (to, frames) => {
      if (network.unreachable.has(to)) return false;
      const peerMessage = decodePeerMessage(frames, identityOf(to), { recordBytes: 1 << 20 });
      if (typeof peerMessage === 'string') throw new Error(peerMessage);
      if (peerMessage.kind !== 'Received') this.#received.push({ to, peerMessage });
      else {
        trace.push(`to ${to}: ${peerMessage.message.kind}`);
        this.#onMessage(to, peerMessage.message);
      }
      return true;
    };
  }

  /** Returns the messages of one kind that were sent to `to` since the last call. */
  drain<K extends PeerMessage['kind']>(
    to: number,
    kind: K,
  ): readonly (PeerMessage & { kind: K })[] {
    const matching = this.#received.filter(
      (sent) => sent.to === to && sent.peerMessage.kind === kind,
    );
    for (const sent of matching) this.#received.splice(this.#received.indexOf(sent), 1);
    return matching.map(({ peerMessage }) => peerMessage as PeerMessage & { kind: K });
  }

  send(from: number, message: Message): void {
    const frames = encodeRaftMessage({ from, to: 1, message }, identityOf(from));
    this.#network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
  }

  sendHeartbeat(): void {
    if (!this.leader) return;
    const { id, term } = this.leader;
    this.send(id, { kind: 'Heartbeat', term, commit: { index: 0, term: 0 }, round: 1 });
  }

  #onHeartbeat(topic: Uint8Array, body: Uint8Array): void {
    const decoded = decodeHeartbeat(topic, body, identityOf(2));
    if (typeof decoded === 'string') throw new Error(decoded);
    if (!this.isResponding) return;
    const { term, round } = decoded.heartbeat;
    for (const { id } of this.#network.peers.filter((peer) => !this.silent.has(peer.id))) {
      const last = this.#lastEntryByPeer.get(id) ?? { index: 0, term: 0 };
      this.send(id, { kind: 'HeartbeatReply', term, round, last });
    }
  }

  #onMessage(from: number, message: Message): void {
    if (!this.isResponding || this.silent.has(from)) return;
    const { term } = message;
    if (message.kind === 'PreVote') this.send(from, { kind: 'PreVoteReply', term, granted: true });
    if (message.kind === 'RequestVote') {
      this.send(from, { kind: 'RequestVoteReply', term, granted: true });
    }
    if (message.kind === 'Heartbeat') {
      const last = this.#lastEntryByPeer.get(from) ?? { index: 0, term: 0 };
      this.send(from, { kind: 'HeartbeatReply', term, round: message.round, last });
    }
    if (message.kind !== 'AppendEntries' || !this.isWriting) return;
    const { prev, entries } = message;
    const last = entries.at(-1) ?? prev;
    this.#lastEntryByPeer.set(from, { index: last.index, term: last.term });
    this.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index: last.index });
  }
}

/** Creates an `AppendEntries` message with `requests` as the entries after `prev`. */
export function append(
  term: number,
  prev: EntryId,
  requests: readonly Buffer[],
  commit = prev.index,
): Message {
  const entries = requests.map((frame, i) => makeEntry(prev.index + 1 + i, term, 'command', frame));
  return { kind: 'AppendEntries', term, prev, entries, commit };
}
