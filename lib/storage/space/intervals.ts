/** The time between two measurements of the disk. */
export const CHECK_MS = {
  idle: 1000,
  busy: 250,
  /** While writes use up the last of the room, or wait for more. */
  tight: 25,
} as const;

/** A failed snapshot or transfer of leadership is retried after this long. */
export const RETRY_MS = 5000;
