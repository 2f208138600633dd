import { defer, EMPTY, filter, finalize, merge, type Observable, takeUntil } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { EventPublisher } from '../lib/server/events/publisher.ts';
import { StateLogger } from '../lib/server/events/state-logger.ts';
import { HealthMonitor, HealthSchedule } from '../lib/server/health/monitor.ts';
import type { SnapshotEvent } from '../lib/server/observability/snapshot-events.ts';
import { SlowLinkDetector } from '../lib/server/peers/slow-link-detector.ts';
import type { IdleDetector } from '../lib/server/turns/idle-detector.ts';
import type { PauseDetector } from '../lib/server/turns/pause-detector.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import type { Changes } from './changes.ts';
import type { Inbound } from './inbound.ts';
import { effect } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';

/** The streams that the observers of a node report on. Observers feed nothing back. */
export type Observed = Changes & {
  readonly output$: Observable<Output>;
  readonly applied$: Observable<readonly Applied[]>;
  readonly raftMessage$: Observable<Input<'Received'>>;
  readonly link$: Observable<LinkEvent>;
  readonly snapshotEvent$: Observable<SnapshotEvent>;
};

/** Publishes the events in docs/protocol.md#events, and the reports for dashboards. */
export function publishEvents(
  { shutdown }: Pick<RaftContext, 'shutdown'>,
  publisher: EventPublisher,
  observed: Observed,
): Observable<never> {
  const { leadership$, membership$, version$, notice$, output$, applied$ } = observed;
  return merge(
    leadership$.pipe(effect((change) => publisher.onLeadershipChange(change))),
    membership$.pipe(effect((change) => publisher.onMembershipChange(change))),
    version$.pipe(effect((version) => publisher.publish('cluster.version', version))),
    notice$.pipe(effect((output) => publisher.onNotices(output))),
    output$.pipe(effect((output) => publisher.onTurn(output))),
    applied$.pipe(effect((batch) => publisher.onApplied(batch))),
    observed.link$.pipe(effect((link) => publisher.onLink(link))),
    observed.snapshotEvent$.pipe(effect((event) => publisher.onSnapshot(event))),
    fromShutdown(shutdown).pipe(effect(() => publisher.onShutdown())),
  ).pipe(finalize(() => publisher.stop()));
}

/** Updates the Raft metrics. Subscribes to nothing if the node does not serve metrics. */
export function countMetrics(
  { raftMetrics: metrics }: Pick<RaftContext, 'raftMetrics'>,
  { leadership$, output$, link$, snapshotEvent$ }: Observed,
): Observable<never> {
  if (!metrics) return EMPTY;
  return merge(
    leadership$.pipe(effect((change) => metrics.onLeadershipChange(change, change.output.state))),
    output$.pipe(effect(({ status, state }) => metrics.timeCommits(status, state.now))),
    link$.pipe(effect((link) => metrics.onLink(link))),
    snapshotEvent$.pipe(effect((event) => metrics.onSnapshot(event))),
  );
}

/** Keeps the conditions of this node and its followers up to date for the health signals. */
export function monitorHealth(
  context: RaftContext,
  idle: IdleDetector,
  { change$, peerMessage$ }: Changes & { readonly peerMessage$: Observable<PeerMessage> },
): Observable<never> {
  const { clock, peerStatus, shutdown } = context;
  if (!peerStatus) return EMPTY;
  return defer(() => {
    const monitor = new HealthMonitor(context, peerStatus);
    const schedule = new HealthSchedule(clock, monitor, idle);
    return merge(
      change$.pipe(effect(({ output }) => monitor.onChange(output.state))),
      peerMessage$.pipe(effect((message) => monitor.peers.receive(message))),
      fromShutdown(shutdown).pipe(effect(() => monitor.onShutdown())),
    ).pipe(finalize(() => schedule.stop()));
  });
}

/** Logs changes of role, leader, membership, links and snapshots. */
export function logStateChanges(
  context: RaftContext,
  pauses: Pick<PauseDetector, 'recentPauseMs'>,
  observed: Changes & Pick<Observed, 'link$' | 'snapshotEvent$'> & Pick<Inbound, 'peerMessage$'>,
): Observable<never> {
  const { notice$, leadership$, membership$, version$, snapshotEvent$, link$ } = observed;
  const logger = new StateLogger(context, pauses);
  return merge(
    notice$.pipe(effect((output) => logger.onNotices(output))),
    leadership$.pipe(effect((change) => logger.onLeadershipChange(change, change.output.state))),
    membership$.pipe(effect((change) => logger.onMembershipChange(change))),
    version$.pipe(effect((version) => context.logger.info('cluster.version', version))),
    snapshotEvent$.pipe(effect((event) => logger.onSnapshotEvent(event))),
    observed.peerMessage$.pipe(effect((message) => logger.peers.receive(message))),
    fromShutdown(context.shutdown).pipe(effect(() => logger.onShutdown())),
    // Links are expected to go down while a cluster stops, so those changes are not logged.
    link$.pipe(
      takeUntil(fromShutdown(context.shutdown)),
      effect((link) => logger.logLink(link)),
    ),
  );
}

/** Logs a warning if the link to a voter is too slow for the configured election timeouts. */
export function warnAboutSlowLinks(
  context: Pick<RaftContext, 'logger' | 'clock'>,
  { heartbeatSent$, leadership$, raftMessage$ }: Changes & Pick<Observed, 'raftMessage$'>,
): Observable<never> {
  const detector = new SlowLinkDetector(context);
  return merge(
    leadership$.pipe(effect(() => detector.reset())),
    heartbeatSent$.pipe(effect((output) => detector.onHeartbeatSent(output))),
    raftMessage$.pipe(
      filter(({ message }) => message.kind === 'HeartbeatReply'),
      effect((received) => detector.onHeartbeatReply(received)),
    ),
  );
}
