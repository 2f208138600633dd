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
import type { World } from '../../../lib/server/context.ts';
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
  readonly #story: string[];
  /** A sync that goes on. */
  #sync: { done: () => void; fail: (reason: Error) => void } | null = null;
  isStuck = false;

  constructor(story: string[]) {
    this.#story = story;
  }

  commit(writes: readonly LogWrite[]): Promise<void> | void {
    const entries = writes.flatMap((write) => write.entries);
    for (const entry of entries) this.#entries.splice(entry.index - 1, Infinity, entry);
    this.#story.push(`write ${entries.length} entries`);
    if (!this.isStuck) return;
    return new Promise((resolve, reject) => {
      this.#sync = { done: resolve, fail: reject };
    });
  }

  synced(): void {
    this.#sync?.done();
  }

  fails(reason: Error): void {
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

export function nodeWorld({ isThreaded, pendingRequests = 100, configuration }: Options = {}) {
  const story: string[] = [];
  const network = new FakeNetwork();
  const clock = manualClock(1000);
  const log = new FakeLog(story);
  const machine = createMemoryStateMachine({ ...LIMITS, digestEvery: 4 });
  const shutdown = new ShutdownSignal();
  const world = {
    clock,
    network,
    log: log as unknown as LogStore,
    machine,
    logger: SILENT,
    identity: identityOf(1),
    listens: member(1),
    configured: [],
    isJoining: false,
    note: () => {},
    limits: { valueBytes: 1 << 20, recordBytes: 2 << 20, pendingRequests, pendingBytes: 1 << 20 },
    version: '1.2.3',
    firstToken: 1,
    startedAt: 0,
    shutdown,
  } satisfies World;
  const founded = { ...bootstrapConfiguration([1, 2, 3].map(member)), ...configuration };
  const configurations = [{ index: 0, configuration: founded }];
  const boot = createState({ id: 1, configurations, settings: SETTINGS, seed: 7, now: 1000 });
  const ends: unknown[] = [];
  let view: RaftStatus | null = null;
  const peers = new FakePeers(network, story);
  const listener: NodeListener = {
    onOutput: (output) => {
      view = output.status;
    },
    onError: (reason) => ends.push(reason),
    onComplete: () => ends.push('complete'),
  };
  const running = isThreaded
    ? startThreadedNode(boot, world, { attach: () => {} }, listener)
    : startNode(boot, world, listener);

  /** Lets everything that can happen now happen. */
  const quiet = async (): Promise<void> => {
    for (let i = 0; i < 12; i += 1) {
      await new Promise(setImmediate);
      clock.runDeferred();
    }
  };
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 25) {
      clock.advance(Math.min(left, 25));
      peers.beat();
      await quiet();
    }
  };
  return {
    story,
    network,
    clock,
    log,
    machine,
    peers,
    ends,
    running,
    quiet,
    pass,
    leave: () => shutdown.request(),
    view: () => view as RaftStatus,
    /** @returns what clients have been told since the last time. */
    async ask(client: ClientRoute, ...frames: readonly Buffer[]): Promise<readonly unknown[]> {
      network.fromClients.push({ client, frames });
      await quiet();
      return network.takeReplies();
    },
    /** Until it leads; its peers vote for it. */
    async lead(): Promise<void> {
      while (view?.role !== 'leader') await pass(25);
      await quiet();
      story.length = 0;
    },
    /** What a peer says to it. */
    async hear(frames: readonly Uint8Array[]): Promise<void> {
      network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
      await quiet();
    },
  };
}

/** Servers 2, 3 and whoever else is added, as far as the node hears of them. */
class FakePeers {
  /** Healthy followers of the node, who have on disk whatever they are sent; or silent. */
  answer = true;
  /** Whether they take entries, besides voting. */
  isWriting = true;
  /** Those who say nothing whatever the others do. */
  readonly silent = new Set<number>();
  /** Who leads, and beats while time passes, if it is one of them. */
  leads: { readonly id: number; readonly term: number } | null = null;
  /** What they were told besides: requests, answers, introductions. */
  readonly #mail: { readonly to: number; readonly mail: PeerMessage }[] = [];
  readonly #network: FakeNetwork;
  readonly #last = new Map<number, EntryId>();

  constructor(network: FakeNetwork, story: string[]) {
    this.#network = network;
    const { publish } = network;
    network.publish = (topic, body) => {
      publish.call(network, topic, body);
      if (topic === HEARTBEAT_TOPIC) this.#onBeat(Buffer.from(topic), body);
    };
    network.toPeer = (to, frames) => {
      if (network.unreachable.has(to)) return false;
      const mail = decodePeerMessage(frames, identityOf(to), { recordBytes: 1 << 20 });
      if (typeof mail === 'string') throw new Error(mail);
      if (mail.kind !== 'Received') this.#mail.push({ to, mail });
      else {
        story.push(`to ${to}: ${mail.message.kind}`);
        this.#onMessage(to, mail.message);
      }
      return true;
    };
  }

  /** What was said to `to`, of one kind, since the last time. */
  told<K extends PeerMessage['kind']>(to: number, kind: K): readonly (PeerMessage & { kind: K })[] {
    const taken = this.#mail.filter((one) => one.to === to && one.mail.kind === kind);
    for (const one of taken) this.#mail.splice(this.#mail.indexOf(one), 1);
    return taken.map(({ mail }) => mail as PeerMessage & { kind: K });
  }

  says(from: number, message: Message): void {
    const frames = encodeRaftMessage({ from, to: 1, message }, identityOf(from));
    this.#network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
  }

  beat(): void {
    if (!this.leads) return;
    const { id, term } = this.leads;
    this.says(id, { kind: 'Heartbeat', term, commit: { index: 0, term: 0 }, round: 1 });
  }

  #onBeat(topic: Uint8Array, body: Uint8Array): void {
    const beat = decodeHeartbeat(topic, body, identityOf(2));
    if (typeof beat === 'string') throw new Error(beat);
    if (!this.answer) return;
    const { term, round } = beat.heartbeat;
    for (const { id } of this.#network.peers.filter((peer) => !this.silent.has(peer.id))) {
      const last = this.#last.get(id) ?? { index: 0, term: 0 };
      this.says(id, { kind: 'HeartbeatReply', term, round, last });
    }
  }

  #onMessage(from: number, message: Message): void {
    if (!this.answer || this.silent.has(from)) return;
    const { term } = message;
    if (message.kind === 'PreVote') this.says(from, { kind: 'PreVoteReply', term, granted: true });
    if (message.kind === 'RequestVote')
      this.says(from, { kind: 'RequestVoteReply', term, granted: true });
    if (message.kind === 'Heartbeat') {
      const last = this.#last.get(from) ?? { index: 0, term: 0 };
      this.says(from, { kind: 'HeartbeatReply', term, round: message.round, last });
    }
    if (message.kind !== 'AppendEntries' || !this.isWriting) return;
    const { prev, entries } = message;
    const last = entries.at(-1) ?? prev;
    this.#last.set(from, { index: last.index, term: last.term });
    this.says(from, { kind: 'AppendEntriesReply', term, result: 'matched', index: last.index });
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
