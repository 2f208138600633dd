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
import type { NodeContext } from '../../../lib/server/context.ts';
import { ShutdownSignal } from '../../../lib/server/shutdown-signal.ts';
import { startThreadedNode } from '../../../lib/sim/env/worker.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { ClientRoute } from '../../../lib/transport/network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { type NodeListener, startNode } from '../../../streams/node-handle.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createMemoryStateMachine, LIMITS } from '../kv/state-machine-fixture.ts';
import { SETTINGS } from '../raft/builders.ts';

/**
 * One shipped node, server 1 of three, with everything around it under control: what a client, a peer or a
 * disk does to it is said in a line, and what it does is seen from outside only.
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

/** A disk that syncs at once, or when it is told to. */
class FakeLog implements Pick<LogStore, 'commit' | 'read'> {
  readonly #entries: Entry[] = [];
  readonly #trace: string[];
  /** A sync that goes on. */
  #sync: { done: () => void; fail: (reason: Error) => void } | null = null;
  isStuck = false;

  constructor(trace: string[]) {
    this.#trace = trace;
  }

  commit(writes: readonly LogWrite[]): Promise<void> | void {
    const entries = writes.flatMap((write) => write.entries);
    for (const entry of entries) this.#entries.splice(entry.index - 1, Infinity, entry);
    this.#trace.push(`write ${entries.length} entries`);
    if (!this.isStuck) return;
    return new Promise((resolve, reject) => {
      this.#sync = { done: resolve, fail: reject };
    });
  }

  finishSync(): void {
    this.#sync?.done();
  }

  failSync(reason: Error): void {
    this.#sync?.fail(reason);
  }

  async read(from: number): Promise<readonly Entry[]> {
    return this.#entries.slice(from - 1, from + 9);
  }

  bytesAfter(): number {
    return 0;
  }
}

type Options = {
  /** With the database and the clients in a thread of their own. */
  readonly isThreaded?: boolean;
  readonly pendingRequests?: number;
  /** What the cluster begins with, besides its members. */
  readonly configuration?: Partial<Configuration>;
};

export function createNodeFixture({
  isThreaded,
  pendingRequests = 100,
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
    logger: SILENT,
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
  const initial = { ...bootstrapConfiguration([1, 2, 3].map(member)), ...configuration };
  const configurations = [{ index: 0, configuration: initial }];
  const initialState = createState({
    id: 1,
    configurations,
    settings: SETTINGS,
    seed: 7,
    now: 1000,
  });
  const ends: unknown[] = [];
  let view: RaftStatus | null = null;
  const peers = new FakePeers(network, trace);
  const listener: NodeListener = {
    onOutput: (output) => {
      view = output.status;
    },
    onError: (reason) => ends.push(reason),
    onComplete: () => ends.push('complete'),
  };
  const running = isThreaded
    ? startThreadedNode(initialState, context, { attach: () => {} }, listener)
    : startNode(initialState, context, listener);

  /** Lets everything that can happen now happen. */
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 12; i += 1) {
      await new Promise(setImmediate);
      clock.runDeferred();
    }
  };
  const advance = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 25) {
      clock.advance(Math.min(left, 25));
      peers.sendHeartbeat();
      await settle();
    }
  };
  return {
    story: trace,
    network,
    clock,
    log,
    stateMachine,
    peers,
    ends,
    running,
    quiet: settle,
    pass: advance,
    shutdown: () => shutdownSignal.request(),
    view: () => view as RaftStatus,
    /** @returns what clients have been told since the last time. */
    async request(client: ClientRoute, ...frames: readonly Buffer[]): Promise<readonly unknown[]> {
      network.fromClients.push({ client, frames });
      await settle();
      return network.takeReplies();
    },
    /** Until it leads; its peers vote for it. */
    async becomeLeader(): Promise<void> {
      while (view?.role !== 'leader') await advance(25);
      await settle();
      trace.length = 0;
    },
    /** What a peer says to it. */
    async receive(frames: readonly Uint8Array[]): Promise<void> {
      network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
      await settle();
    },
  };
}

/** Servers 2, 3 and whoever else is added, as far as the node hears of them. */
class FakePeers {
  /** Healthy followers of the node, who have on disk whatever they are sent; or silent. */
  isResponding = true;
  /** Whether they take entries, besides voting. */
  isWriting = true;
  /** Those who say nothing whatever the others do. */
  readonly silent = new Set<number>();
  /** Who leads, and beats while time passes, if it is one of them. */
  leader: { readonly id: number; readonly term: number } | null = null;
  /** What they were told besides: requests, answers, introductions. */
  readonly #received: { readonly to: number; readonly mail: PeerMessage }[] = [];
  readonly #network: FakeNetwork;
  readonly #last = new Map<number, EntryId>();

  constructor(network: FakeNetwork, trace: string[]) {
    this.#network = network;
    const { publish } = network;
    network.publish = (topic, body) => {
      publish.call(network, topic, body);
      if (topic === HEARTBEAT_TOPIC) this.#onHeartbeat(Buffer.from(topic), body);
    };
    network.toPeer = (to, frames) => {
      if (network.unreachable.has(to)) return false;
      const mail = decodePeerMessage(frames, identityOf(to), { recordBytes: 1 << 20 });
      if (typeof mail === 'string') throw new Error(mail);
      if (mail.kind !== 'Received') this.#received.push({ to, mail });
      else {
        trace.push(`to ${to}: ${mail.message.kind}`);
        this.#onMessage(to, mail.message);
      }
      return true;
    };
  }

  /** What was said to `to`, of one kind, since the last time. */
  drain<K extends PeerMessage['kind']>(
    to: number,
    kind: K,
  ): readonly (PeerMessage & { kind: K })[] {
    const taken = this.#received.filter((one) => one.to === to && one.mail.kind === kind);
    for (const one of taken) this.#received.splice(this.#received.indexOf(one), 1);
    return taken.map(({ mail }) => mail as PeerMessage & { kind: K });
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
    const sendHeartbeat = decodeHeartbeat(topic, body, identityOf(2));
    if (typeof sendHeartbeat === 'string') throw new Error(sendHeartbeat);
    if (!this.isResponding) return;
    const { term, round } = sendHeartbeat.heartbeat;
    for (const { id } of this.#network.peers.filter((peer) => !this.silent.has(peer.id))) {
      const last = this.#last.get(id) ?? { index: 0, term: 0 };
      this.send(id, { kind: 'HeartbeatReply', term, round, last });
    }
  }

  #onMessage(from: number, message: Message): void {
    if (!this.isResponding || this.silent.has(from)) return;
    const { term } = message;
    if (message.kind === 'PreVote') this.send(from, { kind: 'PreVoteReply', term, granted: true });
    if (message.kind === 'RequestVote')
      this.send(from, { kind: 'RequestVoteReply', term, granted: true });
    if (message.kind === 'Heartbeat') {
      const last = this.#last.get(from) ?? { index: 0, term: 0 };
      this.send(from, { kind: 'HeartbeatReply', term, round: message.round, last });
    }
    if (message.kind !== 'AppendEntries' || !this.isWriting) return;
    const { prev, entries } = message;
    const last = entries.at(-1) ?? prev;
    this.#last.set(from, { index: last.index, term: last.term });
    this.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index: last.index });
  }
}

/** What a leader sends: `requests` as the entries after `prev`. */
export function append(
  term: number,
  prev: EntryId,
  requests: readonly Buffer[],
  commit = prev.index,
): Message {
  const entries = requests.map((frame, i) => makeEntry(prev.index + 1 + i, term, 'command', frame));
  return { kind: 'AppendEntries', term, prev, entries, commit };
}
