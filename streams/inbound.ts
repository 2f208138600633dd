import { filter, map, type Observable } from 'rxjs';
import { decodeHeartbeat } from '../lib/protocol/events.ts';
import { decodePeerMessage, type PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { LoopWorld } from '../lib/server/context.ts';
import { isAside, type Peers } from '../lib/server/peers/address-book.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { rateLimited } from '../lib/util/logger.ts';
import { bytesIn, readAll } from './operators/from-socket.ts';

/**
 * Mail from peers, decoded and checked. What does not belong here (another cluster, another
 * receiver, bytes that are no mail) is told to the operator and has no other effect.
 */
export function mailFromPeers(world: LoopWorld, peers: Peers): Observable<PeerMessage> {
  const { network, clock, identity, limits, reporter } = world;
  const refuse = refusals(world, 'mail.refused');
  const mailIn = (frames: readonly Buffer[]): PeerMessage | null => {
    const mail = decodePeerMessage(frames, identity, limits);
    if (typeof mail === 'string') return refuse(mail);
    // Whoever introduces itself, or refuses us, need not be one that we know.
    if (OF_ANYBODY.has(mail.kind)) return mail;
    const objection = peers.objection(mail.from, mail.incarnation);
    if (objection !== null) return refuse(objection);
    if (mail.kind === 'Received')
      reporter?.recentEvents.onMessage(mail.from, mail.message, clock.now());
    return mail;
  };
  return readAll(network.fromPeers, clock, mailIn, bytesIn);
}

const OF_ANYBODY: ReadonlySet<string> = new Set(['Speaks', 'Belongs', 'Introduction', 'Refused']);

/** Beats that peers publish for everybody. */
export function beatsFromPeers(world: LoopWorld, peers: Peers): Observable<Input<'Received'>> {
  const { network, clock, identity, reporter } = world;
  const refuse = refusals(world, 'beat.refused');
  return readAll(network.heartbeats, clock, ([topic, body]): Input<'Received'> | null => {
    if (!topic || !body) return refuse('a beat has two frames');
    const beat = decodeHeartbeat(topic, body, identity);
    if (typeof beat === 'string') return refuse(beat);
    const objection = peers.objection(beat.from, beat.incarnation);
    if (objection !== null) return refuse(objection);
    const { from, heartbeat: message } = beat;
    reporter?.recentEvents.onMessage(from, message, clock.now());
    return { kind: 'Received', from, message };
  });
}

export function linksToPeers(link$: Observable<LinkEvent>): Observable<LinkEvent> {
  return link$.pipe(filter(({ peer }) => !isAside(peer)));
}

/** A link that is down may have taken mail with it. */
export function lostLinks(link$: Observable<LinkEvent>): Observable<Input> {
  return link$.pipe(
    filter(({ up }) => !up),
    map(({ peer }) => ({ kind: 'Unreachable', peer })),
  );
}

/** The part of the mail that is for the core. */
export function received(mail$: Observable<PeerMessage>): Observable<Input> {
  return mail$.pipe(filter((mail) => mail.kind === 'Received'));
}

function refusals(world: LoopWorld, event: string): (reason: string) => null {
  const logger = rateLimited(world.logger, { by: ['reason'] });
  return (reason) => {
    logger.warn(event, { reason });
    return null;
  };
}
