/** The client's side of lib/protocol/presence.ts. */
export type ConnectionPresence = {
  /** Shows `id` to the nodes while the client has a subscription, until the returned function is called. */
  register(id: string): () => void;
  /** Resolves to true if some node reports that `id` is not connected, and no node contradicts it. */
  hasDisconnected(id: string): Promise<boolean>;
};

/**
 * The key of an internal method of `Channel`, which returns a `ConnectionPresence`. The symbol is
 * registered because the client may come from another copy of the package.
 */
export const GET_PRESENCE: unique symbol = Symbol.for('raftmq.presence');
