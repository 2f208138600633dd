import { filter, map, type Observable } from 'rxjs';
import { decodeHeartbeat } from '../lib/protocol/events.ts';
import { decodePeerMessage, type PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { RaftContext } from '../lib/server/context.ts';
import { type AddressBook, isAuxiliaryLink } from '../lib/server/peers/address-book.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { rateLimited } from '../lib/util/logger.ts';
import { fromSocket, totalBytes } from './operators/from-socket.ts';

/**
 * Mail from peers, decoded and checked. What does not belong here (another cluster, another
 * receiver, bytes that are no mail) is told to the operator and has no other effect.
 */
export function receivePeerMessages(
  context: RaftContext,
  addressBook: AddressBook,
): Observable<PeerMessage> {
  const { network, clock, identity, limits, reporter } = context;
  const drop = createDropLogger(context, 'mail.refused');
  const decode = (frames: readonly Buffer[]): PeerMessage | null => {
    const message = decodePeerMessage(frames, identity, limits);
    if (typeof message === 'string') return drop(message);
    // Whoever introduces itself, or refuses us, need not be one that we know.
    if (HANDSHAKE_KINDS.has(message.kind)) return message;
    const reason = addressBook.checkSender(message.from, message.incarnation);
    if (reason !== null) return drop(reason);
    if (message.kind === 'Received')
      reporter?.recentEvents.onMessage(message.from, message.message, clock.now());
    return message;
  };
  return fromSocket(network.fromPeers, clock, decode, totalBytes);
}

const HANDSHAKE_KINDS: ReadonlySet<string> = new Set([
  'Speaks',
  'Belongs',
  'Introduction',
  'Refused',
]);

/** Beats that peers publish for everybody. */
export function receiveHeartbeats(
  context: RaftContext,
  addressBook: AddressBook,
): Observable<Input<'Received'>> {
  const { network, clock, identity, reporter } = context;
  const drop = createDropLogger(context, 'beat.refused');
  return fromSocket(network.heartbeats, clock, ([topic, body]): Input<'Received'> | null => {
    if (!topic || !body) return drop('a beat has two frames');
    const decoded = decodeHeartbeat(topic, body, identity);
    if (typeof decoded === 'string') return drop(decoded);
    const reason = addressBook.checkSender(decoded.from, decoded.incarnation);
    if (reason !== null) return drop(reason);
    const { from, heartbeat: message } = decoded;
    reporter?.recentEvents.onMessage(from, message, clock.now());
    return { kind: 'Received', from, message };
  });
}

export function primaryLinks(link$: Observable<LinkEvent>): Observable<LinkEvent> {
  return link$.pipe(filter(({ peer }) => !isAuxiliaryLink(peer)));
}

/** A link that is down may have taken mail with it. */
export function reportUnreachable(link$: Observable<LinkEvent>): Observable<Input> {
  return link$.pipe(
    filter(({ up }) => !up),
    map(({ peer }) => ({ kind: 'Unreachable', peer })),
  );
}

/** The part of the mail that is for the core. */
export function raftMessages(peerMessage$: Observable<PeerMessage>): Observable<Input> {
  return peerMessage$.pipe(filter((message) => message.kind === 'Received'));
}

function createDropLogger(context: RaftContext, event: string): (reason: string) => null {
  const logger = rateLimited(context.logger, { by: ['reason'] });
  return (reason) => {
    logger.warn(event, { reason });
    return null;
  };
}
