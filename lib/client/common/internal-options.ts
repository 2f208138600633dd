/** An internal option of `connect`, which says that the endpoints are those of a node on this host. */
export const BESIDE_NODE: unique symbol = Symbol('beside node');

/** An internal option of `connect`: the `PrivateLinkEnds` of the application's own node. */
export const PRIVATE_LINK: unique symbol = Symbol('private link');

/**
 * An internal option of `connect`. The client calls it with whether it can reach a node that has a
 * leader. Unlike `state`, that changes as soon as a connection closes.
 */
export const ON_SERVED: unique symbol = Symbol('on served');

/**
 * An internal option of `connect`, for a command that exits after its request. `close` then sends
 * `session.close` without waiting for the commit. If that request is lost, the session expires.
 */
export const QUICK_CLOSE: unique symbol = Symbol('quick close');

/**
 * An internal option of `request`, for the requests that the gateway relays. The gateway limits them for
 * each token, so they must not use up `pendingMax` and `pendingBytesMax`, which all callers share with
 * the application. The symbol is registered because the client may come from another copy of the package.
 */
export const RELAYED: unique symbol = Symbol.for('raftmq.relayed');

/** An internal option of `request`, with which `raftmq health` tests a cluster of any version. */
export const ANY_VERSION: unique symbol = Symbol('any version');

/**
 * An internal option of `connect`, which replaces `RAFTMQ_SECRET`. Unlike the option `secret`, it yields
 * to the key that the directory `data` names.
 */
export const DEFAULT_SECRET: unique symbol = Symbol('default secret');
