/** The latency bounds that a healed cluster must meet, each with its description. */
export const LATENCY_BOUNDS = {
  alone: 'the average sequential request',
  crowd: 'serving a burst of requests',
  followers: 'replicating all entries to the followers',
  leaderless: 'replacing a partitioned leader',
  cutOff: 'replying to the requests pending at a partitioned leader',
} as const;

export type LatencyBound = keyof typeof LATENCY_BOUNDS;
