import { findOperation } from '../../protocol/client/operations.ts';
import type { Closure } from '../common/closure.ts';
import type { ClientSettings } from '../common/options.ts';
import type { Arguments, Result, SubmitOptions } from '../common/request.ts';
import type { Connection, ConnectionListener } from '../connections/connection.ts';
import { NodePool } from '../connections/nodes.ts';
import { ClientAuth } from '../platform/auth.ts';
import type { Platform } from '../platform/platform.ts';
import { type ClientClock, SOCKET_CLOSE_MS_MAX, sleep, waitAtMost } from '../time/clock.ts';
import { StallReporter } from '../time/stalls.ts';
import { Dispatcher } from './dispatcher.ts';
import { NodeMonitor } from './monitor/node-monitor.ts';

const DRAIN_POLL_MS = 5;

/** Connects the node pool, the dispatcher and the monitor, and offers them to calls and features. */
export class Coordinator {
  readonly platform: Platform;
  readonly settings: ClientSettings;
  readonly clock: ClientClock;
  readonly stalls: StallReporter;
  readonly closure: Closure;
  readonly auth: ClientAuth;
  readonly nodes: NodePool;
  readonly dispatcher: Dispatcher;
  readonly monitor: NodeMonitor;

  constructor(platform: Platform, settings: ClientSettings, closure: Closure) {
    this.auth = new ClientAuth({ keys: settings.keys, secret: settings.secret });
    this.closure = closure;
    this.clock = platform.clock;
    this.stalls = new StallReporter(platform);
    this.platform = platform;
    this.settings = settings;
    this.nodes = new NodePool(platform, settings, this.auth, this.#createListener());
    this.dispatcher = new Dispatcher(platform, settings, this.nodes, {
      closure,
      onErrorReply: (connection, reply) => this.monitor.onErrorReply(connection, reply),
      wake: () => this.monitor.onRequest(),
      onServed: (connection) => this.monitor.onServed(connection),
      outage: () => this.monitor.outage.errorReply,
    });
    this.monitor = new NodeMonitor(this);
  }

  #createListener(): ConnectionListener {
    return {
      rawValues: this.settings.rawValues,
      createDetector: (connection) => this.monitor.createDetector(connection),
      beforeUpload: (connection) => this.monitor.poller.requestStatus(connection),
      onUp: (connection) => this.monitor.onUp(connection),
      onDown: (connection) => this.monitor.onDown(connection),
      onMessage: (connection) => this.monitor.onMessage(connection),
      onReply: (connection, decoded) => this.dispatcher.onReply(connection, decoded),
      onLost: (connection, epoch) => {
        this.dispatcher.onLost(connection, epoch);
        if (!connection.up) this.nodes.connections.dropIfRemoved(connection);
      },
      onAuthRejected: () => {
        this.nodes.diagnosis.onAuthRejected();
        this.dispatcher.lifecycle.queue.scheduleFlush(); // Queued requests may have to fail now.
      },
    };
  }

  /** Keeps the backlog of requests short enough for the renewals of a lease with this TTL. */
  onLeaseRenewed(ttlMs: number): void {
    this.dispatcher.lifecycle.queue.window.onLeaseRenewed(ttlMs, this.clock.now());
  }

  submit(
    op: string,
    args: Arguments,
    options: SubmitOptions,
    target?: Connection,
  ): Promise<Result> {
    const home = target ? null : this.nodes.unreadyHome;
    if (home && isAboutNode(op, options) && home !== this.nodes.choose())
      return this.dispatcher.submit(op, args, { ...options, isUpkeep: true }, home);
    return this.dispatcher.submit(op, args, options, target);
  }

  /** Waits up to `waitMs` for all pending requests to settle, and while `hasMore` returns true. */
  async drain(waitMs: number, hasMore: () => boolean): Promise<void> {
    const endMs = this.clock.now() + waitMs;
    const isBusy = (): boolean => this.dispatcher.isBusy || hasMore();
    while (isBusy() && this.clock.now() < endMs) await sleep(this.clock, DRAIN_POLL_MS);
  }

  /** @param otherSockets Resolves when the sockets of the features have closed. They share one time limit. */
  async close(otherSockets: Promise<unknown>): Promise<void> {
    this.monitor.close();
    await this.dispatcher.close();
    const closed = Promise.all([
      otherSockets,
      this.nodes.connections.close(),
      this.monitor.redialer?.close(),
    ]);
    await waitAtMost(this.clock, SOCKET_CLOSE_MS_MAX, closed);
  }
}

/** Whether the application asks a node about itself, or for its maintenance. */
function isAboutNode(op: string, { builtIn = false, isUpkeep }: SubmitOptions): boolean {
  const kind = findOperation(op, builtIn)?.kind;
  return !isUpkeep && (kind === 'local' || kind === 'snapshot');
}
