import { isDeepStrictEqual } from 'node:util';
import { merge, type Observable, takeUntil } from 'rxjs';
import type { View } from '../lib/core/state/view.ts';
import type { Outcome } from '../lib/core/turn/outcome.ts';
import type { NodeId } from '../lib/core/types.ts';
import { type LogFields, type Logger, rateLimited } from '../lib/kit/logger.ts';
import type { Link } from '../lib/net/network.ts';
import { versionNews } from './about.ts';
import { effect } from './effect.ts';
import { fromShutdown } from './from-shutdown.ts';
import type { PauseDetector } from './pause-detector.ts';
import { ATTEMPTS_TOLD } from './snapshot-traffic.ts';
import { otherEnd, type SnapshotNews } from './snapshots/snapshot-news.ts';
import type { LoopWorld } from './world.ts';

/**
 * Tells the operator what happens: elections, roles, leaders, links, alarms. One line an event;
 * what repeats is counted. The metrics of the loop are counted here, too.
 */
export function narrate(
  { logger, clock, identity, shutdown, raftCounts }: LoopWorld,
  decided$: Observable<Outcome>,
  link$: Observable<Link>,
  news$: Observable<SnapshotNews>,
  pauses: Pick<PauseDetector, 'recentPauseMs'>,
): Observable<never> {
  const { now } = clock;
  // a few, or the log would end with a link that is down although it came back at once
  const links = rateLimited(logger, { by: ['peer'], burst: 5, now });
  const alarms = rateLimited(logger, { by: ['alarm', 'notice'], now });
  const reached = new Set<NodeId>();
  const newsOfVersion = versionNews();
  let past: View | null = null;

  const tell = (outcome: Outcome): void => {
    const { view, alarms: all, notices } = outcome;
    raftCounts?.turned(outcome);
    tellSnapshots(logger, outcome);
    for (const alarm of all) alarms.error('alarm', { alarm });
    for (const notice of notices) alarms.warn('raft.notice', { notice });
    if (view === past) return;
    const { role, term, leader } = view;
    const former = past?.leader ?? null;
    const isNews = leader !== former;
    if (past && isNews && leader === null) {
      const why = whyLost(past, outcome, reached, pauses.recentPauseMs(clock.now()));
      // where somebody else stands already, others have told why
      const level = why['why'] === 'term' ? 'info' : 'warn';
      if (former === identity.node) logger[level]('leader.left', { term: past.term, ...why });
      else logger[level]('leader.lost', { term, former, ...why });
    }
    if (role !== past?.role) logger.info('role', { role, term, last: view.last });
    if (isNews && leader !== null && leader !== identity.node)
      logger.info('leader', { leader, term });
    if (past && view.configuration !== past.configuration) {
      const members = told(view);
      // not where only an address, a version or the like is written down
      if (!isDeepStrictEqual(members, told(past))) {
        logger.info('members', { index: view.configurationIndex, ...members });
      }
    }
    const version = newsOfVersion(past, view);
    if (version) logger.info('cluster.version', version);
    past = view;
  };
  const onNews = (news: SnapshotNews): void => {
    if (raftCounts) raftCounts.snapshots[news.kind] += 1;
    tellNews(logger, news);
  };
  const onLink = (link: Link): void => {
    raftCounts?.link(link);
    if (link.up) reached.add(link.peer);
    else reached.delete(link.peer);
  };
  const tellLink = ({ peer, up }: Link): void =>
    up ? links.info('peer.up', { peer }) : links.warn('peer.down', { peer });
  return merge(
    decided$.pipe(effect(tell)),
    news$.pipe(effect(onNews)),
    link$.pipe(effect(onLink)),
    // while a cluster stops its links go down one after the other, and nobody needs to see to it
    link$.pipe(takeUntil(fromShutdown(shutdown)), effect(tellLink)),
  );
}

/**
 * Why there is no leader any more, as far as that shows here. `term`: another election has begun. `paused`: this
 * process was late itself. `disk`: it led, and its disk has stalled. `gone`: the leader is not connected, or as a
 * leader a majority is not. Else `silent`.
 */
function whyLost(
  { id, leader, term, configuration: { voters } }: View,
  { state, view }: Outcome,
  reached: ReadonlySet<NodeId>,
  pausedMs: number,
): LogFields {
  if (view.term > term) return { why: 'term' };
  if (pausedMs > 0) return { why: 'paused', pausedMs };
  if (leader !== id) return { why: reached.has(leader as NodeId) ? 'silent' : 'gone' };
  const { now, unstoredSince, settings } = state;
  if (now - (unstoredSince ?? now) >= settings.diskStallMs) return { why: 'disk' };
  const there = voters.filter((voter) => voter === id || reached.has(voter));
  return { why: there.length * 2 > voters.length ? 'silent' : 'gone' };
}

/** Snapshots that begin their way, or end it in the database of this node. */
function tellSnapshots(logger: Logger, { shipments, release }: Outcome): void {
  for (const shipment of shipments) {
    if (shipment.kind !== 'send') continue;
    const { to, snapshot, attempt } = shipment;
    const { index, bytes } = snapshot;
    if (attempt < ATTEMPTS_TOLD) logger.info('snapshot.send', { to, index, bytes, attempt });
    else logger.warn('snapshot.again', { to, index, bytes, attempt });
  }
  if (!release?.install) return;
  const { index, bytes } = release.install;
  logger.info('snapshot.install', { index, bytes });
}

function tellNews(logger: Logger, news: SnapshotNews): void {
  if (news.kind === 'failed') return logger.warn('snapshot.failed', { reason: news.reason });
  const { index, bytes } = news.snapshot;
  const level = news.kind === 'damaged' ? 'warn' : 'info';
  logger[level](`snapshot.${news.kind}`, { ...otherEnd(news), index, bytes });
}

/** Who takes part, in few words. */
function told({ configuration }: View): LogFields {
  const { voters, outgoing, learners } = configuration;
  return {
    voters,
    ...(outgoing.length > 0 && { outgoing }),
    ...(learners.length > 0 && { learners }),
  };
}
