import { filter, map, mergeMap, NEVER, type Observable, share } from 'rxjs';
import { isUint } from '../lib/protocol/codec.ts';
import { decodeEvent, decodeHeartbeat, ROLE_TOPIC } from '../lib/protocol/events.ts';
import { decodePeerMessage, type PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { RaftContext } from '../lib/server/context.ts';
import { type AddressBook, isAuxiliaryLink } from '../lib/server/peers/address-book.ts';
import type { TurnFilter } from '../lib/server/turns/turn-filter.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { totalLength } from '../lib/transport/retained-bytes.ts';
import { rateLimited } from '../lib/util/logger.ts';
import { fromSocket } from './operators/from-socket.ts';

/** Everything that a node receives from its peers. */
export type Inbound = {
  /** The messages for the Raft core. */
  readonly raftMessage$: Observable<Input<'Received'>>;
  /** The other messages: those of the handshake, and forwarded requests and their replies. */
  readonly peerMessage$: Observable<PeerMessage>;
  /** The heartbeats that need a turn. Unlike the other streams, this one is not shared. */
  readonly heartbeat$: Observable<Input>;
  /** State changes of the links that carry Raft messages. */
  readonly link$: Observable<LinkEvent>;
  /** State changes of all links, including the auxiliary ones that only the handshake uses. */
  readonly anyLink$: Observable<LinkEvent>;
};

export function receiveFromPeers(
  context: RaftContext,
  addressBook: AddressBook,
  turnFilter: Pick<TurnFilter, 'acceptHeartbeat'>,
): Inbound {
  const { clock, network } = context;
  const message$ = receivePeerMessages(context, addressBook).pipe(share());
  const raftMessage$ = message$.pipe(filter((message) => message.kind === 'Received'));
  const peerMessage$ = message$.pipe(
    filter(({ kind }) => kind !== 'Received'),
    share(),
  );
  const anyLink$ = fromSocket(network.links, clock).pipe(share());
  const heartbeat$ = receiveHeartbeats(context, addressBook).pipe(
    filter((input) => input.kind !== 'Received' || turnFilter.acceptHeartbeat(input)),
  );
  return { raftMessage$, peerMessage$, heartbeat$, link$: primaryLinks(anyLink$), anyLink$ };
}

/**
 * Emits the decoded messages from peers. A message that is malformed, addressed to another cluster
 * or node, or sent by an untrusted peer is logged and dropped.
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
    // Handshake messages may come from nodes that are not known yet.
    if (HANDSHAKE_KINDS.has(message.kind)) return message;
    const reason = addressBook.checkSender(message.from, message.incarnation);
    if (reason !== null) return drop(reason);
    if (message.kind === 'Received') {
      if (!addressBook.admit(message.from, message.message)) return null;
      reporter?.recentEvents.onMessage(message.from, message.message, clock.now());
    }
    return message;
  };
  return fromSocket(network.fromPeers, clock, decode, totalLength);
}

const HANDSHAKE_KINDS: ReadonlySet<string> = new Set([
  'VersionInfo',
  'ClusterInfo',
  'Hello',
  'PeerRejection',
]);

/** Emits the heartbeats that trusted peers publish, and the news that a peer has stepped down. */
function receiveHeartbeats(context: RaftContext, addressBook: AddressBook): Observable<Input> {
  const { network, clock, identity, reporter } = context;
  const drop = createDropLogger(context, 'beat.refused');
  return fromSocket(network.heartbeats, clock, ([topic, body]): Input | null => {
    if (!topic || !body) return drop('a heartbeat must have two frames');
    if (topic.equals(ROLE_TOPIC_BYTES)) return decodeStepDown(topic, body);
    const decoded = decodeHeartbeat(topic, body, identity);
    if (typeof decoded === 'string') return drop(decoded);
    const reason = addressBook.checkSender(decoded.from, decoded.incarnation);
    if (reason !== null) return drop(reason);
    const { from, heartbeat: message } = decoded;
    if (!addressBook.admit(from, message)) return null;
    reporter?.recentEvents.onMessage(from, message, clock.now());
    return { kind: 'Received', from, message };
  });
}

const ROLE_TOPIC_BYTES = Buffer.from(ROLE_TOPIC);

/** The sender is not verified, because this input can only end a grace period early. */
function decodeStepDown(topic: Buffer, body: Buffer): Input<'PeerSteppedDown'> | null {
  const decoded = decodeEvent(topic, body);
  if (typeof decoded === 'string') return null;
  const { node: peer, role, term } = decoded.event;
  return role !== 'leader' && isUint(term) ? { kind: 'PeerSteppedDown', peer, term } : null;
}

/** Reports to the core which peers answer pings. */
export function reportPings({ network, clock }: RaftContext): Observable<Input> {
  if (!network.pings) return NEVER;
  return primaryLinks(fromSocket(network.pings, clock)).pipe(
    map(({ peer, up }) => ({ kind: 'PingChanged', peer, up })),
  );
}

export function primaryLinks(link$: Observable<LinkEvent>): Observable<LinkEvent> {
  return link$.pipe(filter(({ peer }) => !isAuxiliaryLink(peer)));
}

/**
 * Reports each change of a link to the core. A link that goes down also makes its peer
 * `Unreachable`, because messages on it may have been lost.
 */
export function reportLinks(link$: Observable<LinkEvent>): Observable<Input> {
  return link$.pipe(
    mergeMap(({ peer, up }): readonly Input[] => {
      const changed = { kind: 'LinkChanged', peer, up } as const;
      return up ? [changed] : [{ kind: 'Unreachable', peer }, changed];
    }),
  );
}

function createDropLogger(
  context: RaftContext,
  event: 'mail.refused' | 'beat.refused',
): (reason: string) => null {
  const logger = rateLimited(context.logger, { by: ['reason'] });
  return (reason) => {
    logger.warn(event, { reason });
    return null;
  };
}
