import type { ClientSettings } from '../common/options.ts';
import { clientError } from '../common/request.ts';

type Limits = Pick<ClientSettings, 'pendingMax' | 'pendingBytesMax'>;

/** Roughly the memory that a waiting job or message needs in addition to its value. */
const VALUE_OVERHEAD_BYTES = 512;

/**
 * Creates the limits for values that wait to be sent in batches.
 * @param pendingMax The option as the application set it. Its default suits requests, not values.
 */
export function createValueLimits(settings: Limits, pendingMax: number | undefined): PendingLimits {
  const { pendingBytesMax } = settings;
  const fitting = Math.max(settings.pendingMax, Math.floor(pendingBytesMax / VALUE_OVERHEAD_BYTES));
  return new PendingLimits({ pendingMax: pendingMax ?? fitting, pendingBytesMax });
}

/** Enforces `pendingMax` and `pendingBytesMax`, which count only the application's own requests. */
export class PendingLimits {
  readonly #limits: Limits;
  #count = 0;
  #bytes = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING` if a request of this size does not fit. */
  check(op: string, bytes = 0): void {
    const { pendingMax, pendingBytesMax } = this.#limits;
    if (this.#count >= pendingMax)
      throwTooMany(op, `${pendingMax} requests are already pending (pendingMax)`);
    if (this.#bytes + bytes > pendingBytesMax && this.#count > 0)
      throwTooMany(op, `pending requests would exceed pendingBytesMax (${pendingBytesMax} bytes)`);
  }

  update(bytes: number, delta: 1 | -1): void {
    this.#count += delta;
    this.#bytes += delta * bytes;
  }
}

function throwTooMany(op: string, cause: string): never {
  throw clientError(op, 'TOO_MANY_PENDING', `${cause}; await some of them or raise the limit`);
}
