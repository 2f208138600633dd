/**
 * How a blocked connection fails:
 *
 * - `reject`: it is reset at once.
 * - `drop`: its packets are dropped, so it breaks after the failure detection time.
 * - `blackhole`: a proxy accepts its data and does not pass it on, so it never breaks.
 */
export type BlockMode = 'reject' | 'drop' | 'blackhole';

/** Selects the connections between one node and its peers that a firewall blocks. */
export type FirewallRule = {
  /** `outgoing` selects the connections that the node dials, and `incoming` those that it accepts. */
  readonly direction: 'outgoing' | 'incoming';
  /** The port that is dialed. */
  readonly port: 'peer' | 'events' | 'both';
  readonly mode: BlockMode;
};

/** Every combination of direction, port and mode. */
export const FIREWALL_RULES: readonly FirewallRule[] = (['outgoing', 'incoming'] as const).flatMap(
  (direction) =>
    (['peer', 'events', 'both'] as const).flatMap((port) =>
      (['reject', 'drop', 'blackhole'] as const).map((mode) => ({ direction, port, mode })),
    ),
);
