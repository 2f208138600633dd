import type {
  NodeSocket,
  NodeSocketListener,
  Subscription,
  SubscriptionOptions,
} from '../../../lib/client/platform/platform.ts';
import type { ClientClock } from '../../../lib/client/time/clock.ts';
import type { NodeId } from '../../../lib/raft/types.ts';

/** The endpoint of the balancer, for both the client ports and the events ports. */
export const BALANCER = 'tcp://balancer:1';
/** ZeroMQ gives up a handshake after this long. */
const HANDSHAKE_MS = 3000;
const RECONNECT_MS = 50;

type Closable = Pick<NodeSocket, 'close'>;
type Open<T> = (node: NodeId, onStateChange: (up: boolean) => void) => T;

/** A round-robin TCP load balancer. It never closes a connection by itself. */
export class SimBalancer {
  /** The nodes that get new connections. A scenario plays the health check by changing the list. */
  backends: readonly NodeId[] = [];
  readonly #clock: ClientClock;
  readonly #dials = { client: 0, events: 0 };

  constructor(clock: ClientClock) {
    this.#clock = clock;
  }

  dialNode(
    listener: NodeSocketListener,
    open: (node: NodeId, listener: NodeSocketListener) => NodeSocket,
  ): NodeSocket {
    const route = this.#route('client', listener.onStateChange, (node, onStateChange) =>
      open(node, { ...listener, onStateChange }),
    );
    return {
      get up() {
        return route.socket.up;
      },
      openError: null,
      send: (frames) => route.socket.send(frames),
      redial: (afterMs) => route.socket.redial(afterMs),
      checkAddress: () => route.socket.checkAddress(),
      close: route.close,
    };
  }

  subscribe(
    options: SubscriptionOptions,
    open: (node: NodeId, options: SubscriptionOptions) => Subscription,
  ): Subscription {
    let { topics } = options;
    const report = (up: boolean): void => (up ? options.onUp?.() : options.onDisconnected?.());
    const route = this.#route('events', report, (node, onStateChange) =>
      open(node, {
        ...options,
        topics,
        onUp: () => onStateChange(true),
        onDisconnected: () => onStateChange(false),
      }),
    );
    return {
      subscribe: (added) => {
        topics = [...topics, ...added];
        route.socket.subscribe(added);
      },
      unsubscribe: (removed) => {
        topics = topics.filter((topic) => !removed.includes(topic));
        route.socket.unsubscribe(removed);
      },
      close: route.close,
    };
  }

  /** Opens a socket to the next backend, and again whenever that connection ends or cannot be made. */
  #route<T extends Closable>(
    port: 'client' | 'events',
    report: (up: boolean) => void,
    open: Open<T>,
  ): Closable & { socket: T } {
    let cancelTimer = (): void => {};
    const redial = (): void => {
      void route.socket.close();
      route.socket = dial();
    };
    const dial = (): T => {
      cancelTimer = this.#clock.after(HANDSHAKE_MS, redial);
      return open(this.backends[this.#dials[port]++ % this.backends.length] as NodeId, (up) => {
        cancelTimer();
        if (!up) cancelTimer = this.#clock.after(RECONNECT_MS, redial);
        report(up);
      });
    };
    const close = (): Promise<void> => {
      cancelTimer();
      return route.socket.close();
    };
    const route = { socket: dial(), close };
    return route;
  }
}
