/** The limits of the gateway (docs/api/routes.md#limits). */

export const BODY_BYTES_MAX = 2 << 20;
/** The estimated memory of a listing without a `limit`. It is half of the share of one token. */
export const LISTING_BYTES_MAX = 32 << 20;
/** The time that a caller has to send a body, or to read what the gateway has written. */
export const TRANSFER_MS_MAX = 20_000;
/** The longest `wait` and `timeout`. Many load balancers end a request after 30 s. */
export const WAIT_MS_MAX = 25_000;
/**
 * A node cancels a parked request only when its connection closes, and the gateway's stays open. A long
 * wait is therefore a series of short ones, between which it can end. They write nothing to the log.
 */
export const PARK_MS_MAX = 1000;

export type Capacity = { readonly requests: number; readonly bytes: number };

/** The requests in flight, including streams, and the size of their bodies and unread replies. */
export const GATEWAY_CAPACITY: Capacity = { requests: 8192, bytes: 256 << 20 };
/** One token gets only this part of the capacity, so that it cannot shut out the others. */
export const TOKEN_SHARE = 1 / 4;
/** A token keeps this part of its share while others fill the gateway, so that its workers can renew. */
const GUARANTEED_SHARE = 1 / 16;

/** The unread events of streams have a separate limit, which is this fraction of the bytes. */
export const BACKLOG_SHARE = 1 / 2;

/** Counts what the requests of the gateway, or of one token, occupy. */
export class Usage {
  readonly #used = { requests: 0, bytes: 0 };
  readonly #capacity: Capacity;
  readonly #parent: Usage | null;

  constructor(capacity: Capacity, parent: Usage | null = null) {
    this.#capacity = capacity;
    this.#parent = parent;
  }

  createTokenShare(): Usage {
    const { requests, bytes } = this.#capacity;
    return new Usage({ requests: requests * TOKEN_SHARE, bytes: bytes * TOKEN_SHARE }, this);
  }

  hasRoom(unit: keyof Capacity): boolean {
    const share = this.#used[unit] / this.#capacity[unit];
    return share < GUARANTEED_SHARE || (share < 1 && (this.#parent?.hasRoom(unit) ?? true));
  }

  add(unit: keyof Capacity, amount: number): void {
    this.#used[unit] += amount;
    this.#parent?.add(unit, amount);
  }
}
