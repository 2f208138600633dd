import { merge, Subject, share } from 'rxjs';
import type { PeerMessage } from '../../lib/protocol/peer/envelope.ts';
import type { Input } from '../../lib/raft/input.ts';
import type { ChannelSend } from '../../lib/server/channels/messages.ts';
import type { RaftContext } from '../../lib/server/context.ts';
import { hasObservers, hasWatchers } from '../../lib/server/events/publisher.ts';
import {
  isUrgent,
  mergeSummaries,
  type OutputSummary,
  summarizeOutput,
  withoutEntries,
} from '../../lib/server/turns/output-summary.ts';
import type { ChannelClock, ChannelPort } from '../../lib/server/worker/channel.ts';
import {
  type ApplyProgress,
  createConfigurationsCounter,
  deserializeInput,
  type OpenedStateMachine,
  packEntries,
  type RaftMethods,
  type ServiceMethods,
  serializeOutput,
  serializePeerMessage,
  withCopiedBytes,
} from '../../lib/server/worker/messages.ts';
import { deserializeError, RpcChannel, type RpcMessage } from '../../lib/server/worker/rpc.ts';
import type {
  Applied,
  RecoverableStateMachine,
  StateMachine,
} from '../../lib/storage/state-machine.ts';
import { assert } from '../../lib/util/assert.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { effect, untilComplete } from '../operators/effect.ts';
import { fromShutdown } from '../operators/from-shutdown.ts';
import type { ClientService, ServiceSnapshots } from '../service.ts';

/** The maximum size of the forwarded requests that may wait for the service thread. */
const BACKLOG_BYTES_MAX = 64 << 20;

/** The kinds of peer message that are addressed to the client service. */
const SERVICE_KINDS: ReadonlySet<PeerMessage['kind']> = new Set([
  'Forward',
  'ForwardReply',
  'ReadIndex',
  'ReadIndexReply',
  'NodeReport',
]);

type ProxyContext = Pick<RaftContext, 'log' | 'network' | 'snapshots' | 'shutdown' | 'peerStatus'>;

/**
 * Represents the service thread in the Raft thread; `ServiceHost` is the other end of the channel.
 * It also stands in for the state machine, by mirroring its progress and relaying snapshot chunks.
 */
export class ServiceProxy implements RecoverableStateMachine {
  machineName: StateMachine['machineName'];
  machineVersion: StateMachine['machineVersion'];
  enabledMachineVersion: StateMachine['enabledMachineVersion'];
  applied = 0;
  rev = 0;
  digests: ApplyProgress['digests'] = { differing: [] };
  copy?: NonNullable<StateMachine['copy']>;
  install?: NonNullable<StateMachine['install']>;
  readonly channel: RpcChannel<ServiceMethods>;
  readonly #logger: Logger;
  readonly #exited: Promise<void>;
  readonly #input$ = new Subject<Input>();
  readonly #applied$ = new Subject<readonly Applied[]>();
  readonly #channelSend$ = new Subject<ChannelSend>();
  /** Set by `service`, before any request is served. */
  #context!: ProxyContext;
  #snapshots: ServiceSnapshots | null = null;
  #previousSummary: OutputSummary | null = null;
  readonly #identifyConfigurations = createConfigurationsCounter();
  /** The last output that was queued while the channel was full. */
  #coalesced: {
    readonly summary: OutputSummary;
    readonly message: RpcMessage<ServiceMethods>;
  } | null = null;

  /** @param exited resolves when the service thread has exited. */
  constructor(port: ChannelPort, clock: ChannelClock, logger: Logger, exited: Promise<void>) {
    this.#logger = logger;
    this.#exited = exited;
    this.channel = new RpcChannel(port, clock, this.#methods);
  }

  readonly #methods: RaftMethods = {
    input: (input) => this.#input$.next(deserializeInput(input)),
    applied: ({ results, ...progress }) => {
      Object.assign(this, progress);
      this.#applied$.next([...results, { index: progress.applied, reply: null, changes: [] }]);
    },
    log: ({ level, event, fields }) => this.#logger[level](event, fields),
    publish: (messages) =>
      new Promise((onPublished) => this.#channelSend$.next({ messages, onPublished })),
    drained: () => this.#input$.complete(),
    failed: (error) => this.fail(deserializeError(error)),
    load: ({ from, bytesMax }) => this.#context.log.read(from, bytesMax).then(packEntries),
    takeSnapshot: async () => (await this.#snapshots?.take()) ?? null,
    discardRetained: async () => this.#snapshots?.discardRetained(),
    openDownload: async () => (await this.#snapshots?.openDownload()) ?? null,
    readDownload: async (range) =>
      withCopiedBytes((await this.#snapshots?.readDownload(range)) ?? null),
    installSnapshot: async (snapshot) => {
      assert(this.#snapshots !== null, 'installing a snapshot requires the snapshot stage');
      await this.#snapshots.install(snapshot);
    },
  };

  /** Records the result of opening the state machine in the service thread. */
  onOpened({ supportsSnapshots, ...members }: OpenedStateMachine): void {
    Object.assign(this, members);
    if (!supportsSnapshots) return;
    this.copy = (write) => this.channel.call('copy', write);
    this.install = async (content) => {
      const chunks = content[Symbol.asyncIterator]();
      const next = async (): Promise<Uint8Array | null> => {
        const { done, value } = await chunks.next();
        return done ? null : withCopiedBytes(value);
      };
      await this.channel.call('install', next).finally(() => chunks.return?.());
    };
  }

  service(context: ProxyContext): ClientService {
    this.#context = context;
    context.peerStatus?.subscribe((payload) => this.channel.send({ name: 'peerStatus', payload }));
    return (peerMessage$, _, output$, snapshots) => {
      this.#snapshots = snapshots;
      const toWorker$ = merge(
        output$.pipe(effect((output) => this.#onOutput(output))),
        peerMessage$.pipe(effect((message) => this.#onPeerMessage(message))),
        fromShutdown(context.shutdown).pipe(effect(() => this.channel.send({ name: 'shutdown' }))),
      );
      const serviceInput$ = merge(this.#input$, toWorker$).pipe(
        untilComplete(this.#input$),
        share(),
      );
      return { applied$: this.#applied$, serviceInput$, channelSend$: this.#channelSend$ };
    };
  }

  close(): Promise<void> {
    this.channel.sendLast({ name: 'close' });
    return this.#exited;
  }

  /** Fails the pipeline because the service thread has failed or exited. The first reason wins. */
  fail(reason: unknown): void {
    this.#input$.error(reason);
    this.channel.close(reason);
  }

  #onOutput(output: OutputSummary): void {
    const summary = summarizeOutput(output);
    const previous = this.#previousSummary;
    this.#previousSummary = summary;
    if (this.channel.isFull) {
      return this.#coalesce({
        ...summary,
        applyBatch: summary.applyBatch && withoutEntries(summary.applyBatch),
      });
    }
    const message = this.#createMessage(summary);
    if (!isUrgent(summary, previous)) return this.channel.sendLazily(message);
    this.channel.send(message);
    this.channel.flush();
  }

  /** Queues an output while the channel is full, merging it with the previous one if possible. */
  #coalesce(summary: OutputSummary): void {
    const coalesced = this.#coalesced;
    const merged = coalesced && mergeSummaries(coalesced.summary, summary);
    const combined =
      coalesced && merged && this.channel.retract(coalesced.message) ? merged : summary;
    const message = this.#createMessage(combined);
    this.#coalesced = { summary: combined, message };
    this.channel.send(message);
  }

  #createMessage(summary: OutputSummary): RpcMessage<ServiceMethods> {
    const { network, snapshots } = this.#context;
    const { transfers = null } = snapshots ?? {};
    const hasTransfers = transfers?.incoming || transfers?.outgoing.size;
    const payload = {
      ...serializeOutput(summary),
      configurationsId: this.#identifyConfigurations(summary.status),
      isWatched: hasWatchers(network),
      isObserved: hasObservers(network),
      transfers: hasTransfers ? transfers : null,
    };
    return { name: 'output', payload };
  }

  #onPeerMessage(message: PeerMessage): void {
    if (!SERVICE_KINDS.has(message.kind)) return;
    if (this.channel.waitingBytes > BACKLOG_BYTES_MAX) {
      const reason =
        'the service thread is overloaded; dropped a request message from another node';
      this.#logger.warn('mail.refused', { reason });
      return;
    }
    this.channel.send({ name: 'peerMessage', payload: serializePeerMessage(message) });
  }
}
