import { merge, mergeMap, Subject, type Subscription, share, tap } from 'rxjs';
import type { PeerMessage } from '../../lib/protocol/peer/envelope.ts';
import type { Millis } from '../../lib/raft/types.ts';
import { ShutdownSignal } from '../../lib/server/common/shutdown-signal.ts';
import type { DigestMismatches, ServiceContext } from '../../lib/server/context.ts';
import { PeerStatus } from '../../lib/server/observability/peer-status.ts';
import { scanQueues } from '../../lib/server/observability/queue-scan.ts';
import { SnapshotTransfers } from '../../lib/server/observability/snapshot-transfers.ts';
import type { OutputSummary } from '../../lib/server/turns/output-summary.ts';
import type { ChannelClock, ChannelPort } from '../../lib/server/worker/channel.ts';
import {
  type ApplyProgress,
  createStatusRestorer,
  deserializeOutput,
  deserializePeerMessage,
  type OpenedStateMachine,
  type RaftMethods,
  type ServiceMethods,
  serializeInput,
  unpackEntries,
  withCopiedBytes,
} from '../../lib/server/worker/messages.ts';
import { RpcChannel, type RpcMessage, serializeError } from '../../lib/server/worker/rpc.ts';
import type { Applied, StateMachine } from '../../lib/storage/state-machine.ts';
import { assert } from '../../lib/util/assert.ts';
import { createLogger, type Logger } from '../../lib/util/logger.ts';
import { primaryLinks } from '../inbound.ts';
import { fromSocket } from '../operators/from-socket.ts';
import { createLocalService, type ServiceSnapshots } from '../service.ts';

/** The part of the service's context that does not come from the Raft thread. */
export type HostContext = Omit<
  ServiceContext,
  'log' | 'logger' | 'shutdown' | 'stateMachine' | 'snapshots' | 'startedAt'
>;

/**
 * Runs the client service (../service.ts) in the worker thread. The log, the snapshots and the Raft
 * core are reached through an RPC channel, whose other end is `ServiceProxy`.
 */
export class ServiceHost {
  /** A logger that forwards its messages to the Raft thread. */
  readonly logger: Logger;
  readonly #channel: RpcChannel<RaftMethods>;
  readonly #close: () => void;
  readonly #peerMessage$ = new Subject<PeerMessage>();
  readonly #output$ = new Subject<OutputSummary>();
  readonly #shutdown = new ShutdownSignal();
  readonly #peerStatus = new PeerStatus();
  readonly #transfers = new SnapshotTransfers();
  readonly #restoreStatus = createStatusRestorer();
  /** Set by `attach`, before any other method is called. */
  #stateMachine!: ServiceContext['stateMachine'];
  #isWatched = false;
  #isObserved = false;
  #hasEnded = false;
  #lastProgress: RpcMessage<RaftMethods> | null = null;
  #subscription: Subscription | null = null;

  /**
   * @param close called when the service has ended, at the Raft thread's request or after `fail`.
   * @param extraMethods further methods that the Raft thread may call.
   */
  constructor(
    port: ChannelPort,
    clock: ChannelClock,
    close: () => void,
    extraMethods: Partial<ServiceMethods> = {},
  ) {
    this.#close = close;
    this.#channel = new RpcChannel(port, clock, { ...this.#methods, ...extraMethods });
    this.logger = createLogger((level, event, fields) => {
      this.#channel.send({ name: 'log', payload: { level, event, fields } });
    });
  }

  readonly #methods: Partial<ServiceMethods> = {
    output: ({ isWatched, isObserved, transfers, configurationsId, ...summary }) => {
      this.#isWatched = isWatched;
      this.#isObserved = isObserved;
      Object.assign(this.#transfers, transfers ?? new SnapshotTransfers());
      const output = deserializeOutput(summary);
      this.#output$.next({
        ...output,
        status: this.#restoreStatus(output.status, configurationsId),
      });
    },
    peerMessage: (message) => {
      this.#peerMessage$.next(deserializePeerMessage(message));
      // The reply may reveal a digest mismatch. Report it now, because an idle node might never
      // apply another entry.
      if (message.value.kind === 'ForwardReply') this.#reportApplied([]);
    },
    peerStatus: (findings) => this.#peerStatus.update(findings),
    copy: (write) => {
      const stateMachine = this.#stateMachine;
      assert(
        stateMachine.copy !== undefined,
        'a snapshot requires a state machine that implements `copy`',
      );
      return stateMachine.copy((bytes) => write(withCopiedBytes(bytes)));
    },
    install: async (next) => {
      const stateMachine = this.#stateMachine;
      assert(
        stateMachine.install !== undefined,
        'installing a snapshot requires a state machine that implements `install`',
      );
      await stateMachine.install(readChunks(next));
      this.#reportApplied([]);
    },
    scanQueues: () => scanQueues(() => (this.#hasEnded ? undefined : this.#stateMachine.queues)),
    shutdown: () => this.#shutdown.request(),
    close: () => this.end(),
  };

  attach(stateMachine: StateMachine): OpenedStateMachine {
    this.#stateMachine = stateMachine;
    return {
      machineName: stateMachine.machineName,
      machineVersion: stateMachine.machineVersion,
      supportsSnapshots: supportsSnapshots(stateMachine),
      ...getProgress(stateMachine),
    };
  }

  /** @param startedAt the node's start time on this thread's clock. */
  run(local: HostContext, startedAt: Millis): void {
    const { network, clock } = local;
    const stateMachine = this.#stateMachine;
    const context: ServiceContext = {
      ...local,
      network: {
        fromClients: this.#channel.withBackpressure(network.fromClients),
        readPrivateClients: (onMessage) =>
          network.readPrivateClients?.((message) => {
            onMessage(message);
            return this.#channel.isFull ? this.#channel.waitForCapacity() : undefined;
          }),
        links: network.links,
        toPeer: (peer, frames) => network.toPeer(peer, frames),
        toClient: (client, frames) => network.toClient(client, frames),
        isSlowClient: network.isSlowClient,
        close: () => network.close(),
      },
      log: {
        read: async (from, bytesMax) =>
          unpackEntries(await this.#channel.call('load', { from, bytesMax })),
      },
      logger: this.logger,
      stateMachine,
      snapshots: { transfers: this.#transfers },
      peerStatus: this.#peerStatus,
      isWatched: () => this.#isObserved,
      startedAt,
      shutdown: this.#shutdown,
    };
    const link$ = primaryLinks(fromSocket(network.links, clock)).pipe(share());
    const { applied$, serviceInput$, channelSend$ } = createLocalService(context)(
      this.#peerMessage$,
      link$,
      this.#output$,
      supportsSnapshots(stateMachine) ? this.#snapshots : null,
    );
    this.#subscription = merge(
      serviceInput$.pipe(
        tap({
          next: (input) => this.#channel.send({ name: 'input', payload: serializeInput(input) }),
          complete: () => this.#channel.send({ name: 'drained' }),
        }),
      ),
      applied$.pipe(tap((batch) => this.#reportApplied(batch))),
      channelSend$.pipe(
        mergeMap(({ messages, onPublished }) =>
          this.#channel.call('publish', withCopiedBytes(messages)).then(onPublished),
        ),
      ),
    ).subscribe({ error: (reason: unknown) => this.fail(reason) });
  }

  fail(reason: unknown): void {
    this.#channel.sendLast({ name: 'failed', payload: serializeError(reason) });
    this.end();
  }

  end(): void {
    this.#hasEnded = true;
    this.#subscription?.unsubscribe();
    this.#close();
  }

  /** Forwards snapshot operations to the Raft thread, which owns the snapshot files. */
  readonly #snapshots: ServiceSnapshots = {
    install: (snapshot) => this.#channel.call('installSnapshot', snapshot),
    take: () => this.#channel.call('takeSnapshot'),
    discardRetained: () => this.#channel.call('discardRetained'),
    openDownload: () => this.#channel.call('openDownload'),
    readDownload: (range) => this.#channel.call('readDownload', range),
  };

  #reportApplied(batch: readonly Applied[]): void {
    const results = this.#isWatched ? batch.flatMap(copyChanges) : [];
    const payload = { ...getProgress(this.#stateMachine), results };
    const message = { name: 'applied', payload } as const;
    if (results.length > 0) return this.#channel.send(message);
    // A report without changes replaces the previous such report, if that has not been sent yet.
    if (this.#lastProgress) this.#channel.retract(this.#lastProgress);
    this.#lastProgress = message;
    this.#channel.sendLazily(message);
  }
}

/** Copies the changes of a result. Results stay separate, because events mark the end of an entry. */
function copyChanges({ index, count = 1, changes }: Applied): readonly Applied[] {
  if (changes.length === 0) return [];
  return [{ index, count, reply: null, changes: changes.map(withCopiedBytes) }];
}

/** Returns true if the state machine has both methods that snapshots require. */
function supportsSnapshots({ copy, install }: StateMachine): boolean {
  return copy !== undefined && install !== undefined;
}

function getProgress({
  applied,
  rev,
  enabledMachineVersion,
  digests,
}: StateMachine): ApplyProgress {
  const { differing = [], isDisputed = false }: Partial<DigestMismatches> = digests ?? {};
  return { applied, rev, enabledMachineVersion, digests: { differing, isDisputed } };
}

async function* readChunks(next: () => Promise<Uint8Array | null>): AsyncGenerator<Uint8Array> {
  for (let chunk = await next(); chunk !== null; chunk = await next()) yield chunk;
}
