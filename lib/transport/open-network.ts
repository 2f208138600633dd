import { Context, Router } from 'zeromq';
import { HEARTBEAT } from '../protocol/events.ts';
import type { Logger } from '../util/logger.ts';
import { Access, type AccessOptions } from './authenticator.ts';
import { openPatiently, warnOfPorts } from './bind-retry.ts';
import { openClientPort } from './client-port.ts';
import { Admission, scarceFiles } from './connection-gate.ts';
import { EventPort } from './event-port.ts';
import { listenAt, placeOf } from './listen.ts';
import type { Addresses, Keyed, LoopNetwork, Network, ServiceSide } from './network.ts';
import { PeerLinks } from './peer-links.ts';
import { PORTS } from './ports.ts';
import { messages } from './receive.ts';
import { type NetworkLimits, peerPort } from './sockets.ts';

export type NetworkOptions = {
  readonly self: Addresses;
  readonly limits: NetworkLimits;
  readonly logger: Logger;
  /** How long to wait for a port or a name that is not there yet, in ms; own-ports.ts if left out. */
  readonly patienceMs?: number;
  /** Who may come in. Left out without keys: everybody. */
  readonly access?: AccessOptions | undefined;
};

/** What is opened, who may come in there, and what there is of it already. */
type Opening = NetworkOptions & { readonly keys: Access | null; readonly parts: Parts };

/**
 * Opens a node's sockets. Nobody is dialled before `setPeers`. What keeps a port from being listened on may pass;
 * that is waited for (own-ports.ts).
 *
 * @throws {TransportError} if a port cannot be bound or an endpoint is none. Nothing is left open.
 */
export function openNetwork(options: NetworkOptions): Promise<Network & Keyed> {
  return openReachable(options, (opening) => {
    const context = newContext(opening);
    const loop = openLoop(opening, context);
    // a crowd of clients that are turned away must not hold up beats in ZeroMQ's own thread
    const isCrowded = scarceFiles() !== null || opening.keys !== null;
    const clients = openClientPort(isCrowded ? newContext(opening) : context, opening);
    return { ...opening.parts.add(clients), ...loop };
  });
}

/** The same for a thread that serves no clients. */
export function openLoopNetwork(options: NetworkOptions): Promise<LoopNetwork & Keyed> {
  return openReachable(options, (opening) => openLoop(opening, newContext(opening)));
}

/**
 * The same for a thread that does nothing but serve clients. Its links to peers are its own, and
 * beside those of the loop: what it sends over them and what the loop sends have no order.
 */
export function openServiceNetwork(options: NetworkOptions): Promise<ServiceSide> {
  return open(options, (opening) => {
    const { limits, keys, parts } = opening;
    const context = newContext(opening);
    const clients = parts.add(openClientPort(context, opening));
    const links = parts.add(new PeerLinks(context, limits, keys, false));
    return {
      ...clients,
      links: links.links,
      setPeers: (all) => void links.set(all),
      setKeys: (keyring) => {
        keys?.set(keyring);
        links.review();
      },
      toPeer: (peer, frames) => links.send(peer, frames),
      close: parts.close,
    };
  });
}

function open<T>(options: NetworkOptions, make: (opening: Opening) => T): Promise<T> {
  const { access, logger, patienceMs } = options;
  const keys = access ? new Access(access, logger) : null;
  const attempt = async (): Promise<T> => {
    const parts = new Parts();
    try {
      return make({ ...options, keys, parts });
    } catch (reason) {
      await parts.close();
      throw reason;
    }
  };
  return openPatiently(attempt, logger, patienceMs);
}

async function openReachable<T>(options: NetworkOptions, make: (opening: Opening) => T) {
  const network = await open(options, make);
  const places = PORTS.map((port) => placeOf(options.self, port));
  void warnOfPorts(places, options.access !== undefined, options.logger);
  return network;
}

/** One for each node, and each of its threads: what several in one process do does not mix. */
function newContext({ logger, keys, parts }: Opening): Context {
  const context = new Context();
  context.blocky = false;
  const filesMax = scarceFiles();
  if (filesMax !== null || keys !== null) {
    parts.add(new Admission(context, filesMax, logger, undefined, keys));
  }
  return context;
}

function openLoop({ self, limits, keys, parts }: Opening, context: Context): LoopNetwork & Keyed {
  const [mailPort, close] = listenAt(Router, context, peerPort(limits), self, 'peer', keys);
  parts.add({ close });
  const links = parts.add(new PeerLinks(context, limits, keys));
  const events = parts.add(new EventPort(context, self, links.fail, keys));
  // the key of a node may have been taken away while it is connected
  const isTaken = (route: Buffer): boolean => !keys?.lock || keys.isNode(route);
  return {
    fromPeers: messages(mailPort, ([route, ...frames]) =>
      frames.length > 0 && isTaken(route as Buffer) ? frames : null,
    ),
    beats: links.beats,
    links: links.links,
    setPeers: (all) => links.set(all),
    setKeys: (keyring) => {
      if (keys?.set(keyring)) events.renew();
      links.review();
    },
    toPeer: (peer, frames) => links.send(peer, frames),
    // beats are always wanted: peers are there to hear them, whatever others cancel
    wants: (topic) => topic === HEARTBEAT || events.subscriptions.wants(topic),
    wantsWithin: (prefix) => events.subscriptions.wantsWithin(prefix),
    subscribed: (start) => events.subscriptions.startingWith(start),
    publish: (topic, body) => events.publish(topic, body),
    close: parts.close,
  };
}

type Part = { close(): Promise<void> };

/** What a network consists of, closed together: each may take its time to say its last words. */
class Parts {
  readonly #parts: Part[] = [];
  #closing: Promise<void> | null = null;

  add<T extends Part>(part: T): T {
    this.#parts.push(part);
    return part;
  }

  /** At any time, and more than once. */
  readonly close = (): Promise<void> => {
    this.#closing ??= Promise.all(this.#parts.map((part) => part.close())).then(() => {});
    return this.#closing;
  };
}
