/** An internal option of `connect`, which says that the endpoints are those of a node on this host. */
export const BESIDE_NODE: unique symbol = Symbol('beside node');
