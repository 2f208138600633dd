/** The controls of a running node, which are the same on this thread and in a child process. */
export type NodeControl = {
  /** The advertised client endpoint. */
  readonly clientEndpoint: string;
  /** Settles once the node has released its data directory and its ports. */
  readonly closed: Promise<void>;
  /** Returns false if the latest configuration in the node's log does not list it. */
  isMember(): boolean;
  /**
   * Stops the node gracefully. It never rejects.
   *
   * @param options `isRemoved` first records in the data directory that the node has left.
   */
  stop(options: { readonly isRemoved: boolean }): Promise<void>;
};
