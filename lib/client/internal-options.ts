/** An internal option of `connect`, which says that the endpoints are those of a node on this host. */
export const BESIDE_NODE: unique symbol = Symbol('beside node');

/**
 * An internal option of `connect`, for a command that exits after its request. `close` then sends
 * `session.close` without waiting for the commit. If that request is lost, the session expires.
 */
export const QUICK_CLOSE: unique symbol = Symbol('quick close');
