import { SerialQueue } from '../../../util/serial-queue.ts';
import { RaftmqError } from '../../common/error.ts';
import { clientError } from '../../common/request.ts';
import { retry } from '../../time/retry.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import type { ScheduleDeclaration } from './schedule-declaration.ts';

/** No node has a lower `client.valueBytes`. */
const ALWAYS_ACCEPTED_BYTES = 1024;

/** Reports a schedule whose value is too large when it is declared, since its tick may be weeks away. */
export class ScheduleSizes {
  readonly #environment: FeatureEnvironment;
  readonly #requestBytesMax: number;
  readonly #probes = new SerialQueue();
  #acceptedBytes = ALWAYS_ACCEPTED_BYTES;

  constructor(environment: FeatureEnvironment, requestBytesMax: number) {
    this.#environment = environment;
    this.#requestBytesMax = requestBytesMax;
  }

  /**
   * Only the nodes know their limit, so exceeding it results in a warning instead of an exception.
   * @throws {RaftmqError} With code `TOO_LARGE` if the value exceeds the client's own limit.
   */
  check(declaration: ScheduleDeclaration): void {
    const { length } = declaration.value.bytes;
    if (length > this.#requestBytesMax) {
      const message = `the value is ${length} bytes, which exceeds requestBytesMax (${this.#requestBytesMax}); store it elsewhere, and schedule a reference to it`;
      throw clientError('schedule', 'TOO_LARGE', message);
    }
    if (length > this.#acceptedBytes) void this.#probes.run(() => this.#probe(declaration));
  }

  async #probe({ queue, value, subject }: ScheduleDeclaration): Promise<void> {
    const { client, clock, stalls } = this.#environment;
    if (value.bytes.length <= this.#acceptedBytes) return;
    // A node validates both branches, and a transaction without conditions never runs this one.
    const txn = { else: [{ op: 'queue.publish', queue, values: [value] }] };
    try {
      await retry(clock, { stall: null }, () => client.request('txn', txn));
      this.#acceptedBytes = value.bytes.length;
    } catch (reason) {
      // The tick reports any other error, if it still occurs then.
      if (!(reason instanceof RaftmqError) || reason.code !== 'TOO_LARGE') return;
      const cause = reason.reply.message.replace(/^txn: (else\[0\]\S* )?/, '');
      stalls.warn(`${subject} cannot publish its value of ${value.bytes.length} bytes: ${cause}`);
    }
  }
}
