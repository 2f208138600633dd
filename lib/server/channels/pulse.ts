import { PULSE_INTERVAL_MS, PULSE_TOPIC } from '../../protocol/channels.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import { Timer } from '../common/timer.ts';
import { type PortContext, startEvent } from './paced-port.ts';

export type PulseContext = PortContext & {
  readonly getStatus: () => Pick<RaftStatus, 'term' | 'leader' | 'configurationIndex'>;
};

/** Publishes `PULSE_TOPIC` while it has a subscriber. */
export class Pulse {
  readonly #context: PulseContext;
  readonly #timer: Timer;

  constructor(context: PulseContext) {
    this.#context = context;
    this.#timer = new Timer(context.clock, () => this.#publish());
  }

  start(): void {
    if (!this.#timer.isPending) this.#timer.start(PULSE_INTERVAL_MS);
  }

  stop(): void {
    this.#timer.stop();
  }

  #publish(): void {
    const { network, nextHeader, getStatus } = this.#context;
    if (network.listSubscriptions(PULSE_TOPIC).length === 0) return;
    const { term, leader, configurationIndex } = getStatus();
    const event = startEvent(nextHeader(), 0).number('term', term).number('leader', leader);
    event.number('membersIndex', configurationIndex).number('drops', network.countDrops());
    network.publish(PULSE_TOPIC, event.finish());
    this.#timer.start(PULSE_INTERVAL_MS);
  }
}
