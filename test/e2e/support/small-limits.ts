/** Three processes with small limits, so that snapshots and log compaction happen early. */
export const SMALL_LIMITS = {
  nodes: 3,
  settings: {
    wal: { segmentBytes: 1 << 16 },
    raft: {
      heartbeat: 100,
      election: [600, 1200],
      windowBytes: 1 << 17,
      messageBytes: 1 << 16,
      inflightBytes: 1 << 17,
      uncommittedBytes: 1 << 20,
    },
    client: { valueBytes: 1 << 10 },
    snapshot: { everyEntries: 500, keepEntries: 200, chunkBytes: 4096 },
  },
};
