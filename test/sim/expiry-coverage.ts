/** The coverage points of checkers/long-expiry.ts. Each is reached after an hour or more. */
export const EXPIRY_COVERAGE_POINTS = {
  longSessionExpired: 'a long session expires',
  longLeaseExpired: 'a long lease expires',
  longKeyExpired: 'the long TTL of a key expires',
  longDelayEnded: 'a job becomes ready after a long delay',
  longClaimExpired: 'a job returns to its queue because a long lease has expired',
  longBackoffEnded: 'a job becomes ready after a backoff that has reached its limit',
  onceKeyExpired: 'the once key of a publish expires',
  backlogAged: 'a queue reports the age of an old backlog',
  holderResumed: 'a client library regains a lock and a job after a long suspension',
  longTimerFired: 'a long timer of an embedded machine fires',
  idempotencyKeyExpired: 'the idempotency key of a command expires',
} as const satisfies Record<string, string>;
