/**
 * The options of every read: the consistency level, the minimum revision, and, for a quorum read,
 * the nodes that the client asks to confirm the leader's term.
 */
export const READ_OPTIONS = {
  read: { type: 'mode', optional: true, defaultValue: 'linearizable' },
  atLeast: { type: 'uint', min: 0, max: Number.MAX_SAFE_INTEGER, optional: true, defaultValue: 0 },
  quorum: { type: 'quorum', optional: true, notOverHttp: true },
} as const;
