/** Returns the earlier names of the `group` and `detectors` fields in the JSON report. */
export function deprecatedFields(fields: { group?: string; detectors: unknown }): object {
  return { chapter: fields.group, hunters: fields.detectors };
}

/** The current name of each renamed mutant, by its deprecated name. */
export const RENAMED_MUTANTS: ReadonlyMap<string, string> = new Map([
  ['commit-not-waited-for', 'log-write-not-awaited'],
  ['last-word-of-a-batch-said-for-each', 'last-message-of-batch-replaces-earlier-ones'],
  ['older-program-starts-from-a-newer-directory', 'older-binary-opens-newer-directory'],
  ['alarm-never-rings', 'timers-never-fire'],
  ['damaged-batches-are-taken-for-torn-ones', 'corrupt-batch-treated-as-torn-tail'],
  ['batch-whose-sync-may-have-failed-is-trusted', 'last-batch-not-rewritten-at-recovery'],
  ['lost-leadership-told-as-rejected', 'leadership-loss-reported-as-rejected'],
  ['entries-of-others-answer-lost-requests', 'uncommitted-writes-not-failed-on-step-down'],
  ['rev-that-a-client-has-seen-not-waited-for', 'read-ignores-minimum-rev'],
  ['read-in-one-trip-with-less-than-a-quorum', 'quorum-read-without-quorum'],
  ['answers-to-an-earlier-run-taken-for-ones-to-this', 'request-ids-reused-after-restart'],
  ['lost-contact-told-as-rejected', 'leader-disconnect-reported-as-rejected'],
  ['nobody-asks-for-time', 'expiry-never-scheduled'],
  ['key-that-was-taken-away-still-opens', 'revoked-key-still-authorized'],
  [
    'read-in-one-trip-before-an-entry-of-the-term-is-committed',
    'quorum-read-before-first-commit-of-term',
  ],
  ['mail-of-who-is-no-member-taken', 'message-from-non-member-accepted'],
  ['writes-do-not-prolong-their-session', 'writes-do-not-renew-session'],
  ['time-that-others-wrote-down-counted-again', 'log-time-counted-twice'],
  ['replies-of-a-session-lost-with-the-batch', 'cached-replies-lost-after-batch'],
  ['forgotten-writes-are-done-again', 'acknowledged-writes-applied-again'],
  ['key-goes-with-a-lease-that-it-had-before', 'key-deleted-with-its-previous-lease'],
  ['leader-that-one-server-answers-stays', 'check-quorum-satisfied-by-one-follower'],
  ['nobody-is-loyal-to-a-leader', 'pre-vote-ignores-recent-leader'],
  [
    'requests-cut-off-with-a-leader-wait-for-their-deadline',
    'writes-at-deposed-leader-wait-for-timeout',
  ],
  ['waits-for-a-beat-after-a-loss', 'replication-waits-for-heartbeat-after-loss'],
  ['office-ends-only-when-a-timer-runs', 'lock-expiry-noticed-only-by-timer'],
  ['dead-holders-waited-for-a-hundred-times-as-long', 'lease-ttl-multiplied-by-100'],
  ['a-gap-is-no-gap', 'watch-ignores-gaps'],
  ['a-change-vouches-for-all-before-it', 'watch-range-starts-at-rev-0'],
  ['votes-of-half-are-enough', 'half-of-the-votes-wins'],
  ['timeouts-all-alike', 'election-timeout-not-randomized'],
  ['chance-from-outside', 'election-timeout-uses-math-random'],
  ['silent-to-a-leader-of-a-lower-term', 'no-reply-to-stale-leader'],
  ['leader-whose-disk-is-stuck-stays', 'leader-ignores-disk-stall'],
  ['news-of-an-older-write-believed', 'stale-persist-acknowledgement-accepted'],
  ['entries-not-written-when-the-term-moves', 'entries-not-written-on-term-change'],
  ['acknowledges-before-the-disk-has-it', 'entries-acknowledged-before-they-are-durable'],
  ['term-of-the-entry-before-not-compared', 'previous-term-not-compared'],
  ['beat-commits-whatever-is-in-its-place', 'heartbeat-commits-without-term-check'],
  ['conflict-not-gone-back-for', 'log-conflict-ignored'],
  ['lost-acknowledgement-not-asked-for', 'lost-acknowledgement-not-retried'],
  ['leader-counts-what-it-has-not-stored', 'leader-counts-its-unpersisted-entries'],
  ['read-without-a-round', 'read-without-heartbeat-round'],
  ['read-before-an-entry-of-the-term-is-committed', 'read-before-first-commit-of-term'],
  ['lease-outlives-a-nomination', 'lease-outlives-timeout-now'],
  ['restarted-voter-is-loyal-to-nobody', 'restarted-voter-votes-immediately'],
  ['lease-counts-from-the-answer', 'lease-starts-at-reply-time'],
  ['other-voters-at-once', 'joint-consensus-skipped'],
  ['two-changes-at-once', 'concurrent-membership-changes'],
  ['learner-stands-for-election', 'learner-campaigns'],
  ['used-before-it-is-committed', 'version-used-before-commit'],
  ['every-history-the-same', 'constant-cluster-id'],
  ['snapshot-not-sent-again-after-it-was-given-up', 'failed-snapshot-not-resent'],
  ['own-part-forgotten-with-the-log', 'past-membership-lost-in-compaction'],
  ['whoever-lets-go-of-a-configuration-has-taken-part', 'compaction-implies-past-membership'],
  ['log-that-parts-from-a-snapshot-is-kept', 'log-conflicting-with-snapshot-is-kept'],
  [
    'snapshot-holds-what-older-programs-do-not-read',
    'snapshot-has-fields-unknown-to-older-versions',
  ],
]);

/** For each group that was split, the mutants that it still selects from other groups. */
const MOVED_MUTANTS: ReadonlyMap<string, readonly string[]> = new Map([
  ['clients', ['quorum-read-before-first-commit-of-term']],
]);

/** Translates `--only` selectors to current names, so that existing command lines keep working. */
export function resolveDeprecatedNames(selectors: readonly string[]): readonly string[] {
  return selectors.flatMap((selector) => [
    RENAMED_MUTANTS.get(selector) ?? selector,
    ...(MOVED_MUTANTS.get(selector) ?? []),
  ]);
}
