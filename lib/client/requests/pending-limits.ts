import type { ClientSettings } from '../options.ts';
import { clientError } from '../request.ts';

type Limits = Pick<ClientSettings, 'pendingMax' | 'pendingBytesMax'>;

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
