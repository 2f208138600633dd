import type { EventHeader } from '../../protocol/events.ts';
import { MapWriter } from '../../protocol/msgpack/map-writer.ts';
import type { RaftContext } from '../context.ts';

/**
 * ZeroMQ limits a subscriber's queue in events. With one event for each this many bytes, that is
 * also a limit in bytes. A larger message is therefore followed by empty events. Otherwise one
 * subscriber that stops reading would make the port reset the connections of all (event-port.ts).
 */
export const EVENT_BYTES = 4096;
/** The size of the values in one event, unless it has a single larger value. The rest is for its fields. */
export const PART_BYTES_MAX = EVENT_BYTES - 196;
/** A channel waits this long for a subscriber whose queue is full, and then drops events for it. */
const SUBSCRIBER_WAIT_MS = 250;
const RETRY_MS = 2;
/** The number of events after which publishing lets the event loop run. */
const BURST_EVENTS_MAX = 256;

export type PortContext = Pick<RaftContext, 'network' | 'clock'> & {
  /** Returns the header of the node's next event. */
  readonly nextHeader: () => EventHeader;
  readonly onError: (reason: unknown) => void;
};

export function startEvent({ node, at, seq }: EventHeader, encodedBytes: number): MapWriter {
  return new MapWriter(encodedBytes).number('node', node).number('at', at).number('seq', seq);
}

/** Publishes events in bursts, and waits briefly for a subscriber whose queue is full. */
export class PacedPort {
  /** Await it before starting an event. It is set if a burst has ended in this event loop iteration. */
  nextBurst: Promise<void> | null = null;
  readonly #context: PortContext;
  readonly #cancelTimers = new Set<() => void>();
  #burstCount = 0;

  constructor(context: PortContext) {
    this.#context = context;
  }

  stop(): void {
    for (const cancel of this.#cancelTimers) cancel();
  }

  async publish(topic: string, event: MapWriter): Promise<void> {
    const { network } = this.#context;
    const body = event.finish();
    this.#countEvent();
    // Counting retries instead of time keeps a blocked event loop from using up the wait.
    for (let waitedMs = 0; !(await network.offer(topic, body)); waitedMs += RETRY_MS) {
      if (waitedMs >= SUBSCRIBER_WAIT_MS) return network.publish(topic, body);
      await this.sleep(RETRY_MS);
    }
  }

  #countEvent(): void {
    this.#burstCount += 1;
    if (this.#burstCount < BURST_EVENTS_MAX) return;
    this.#burstCount = 0;
    this.nextBurst ??= new Promise((resolve) => {
      this.#context.clock.defer(() => {
        this.nextBurst = null;
        resolve();
      });
    });
  }

  /** It never resolves once the node has stopped. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#context.clock.after(ms, () => {
        this.#cancelTimers.delete(cancel);
        resolve();
      });
      this.#cancelTimers.add(cancel);
    });
  }
}
