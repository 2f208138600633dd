const STALL = /has been failing for (\d+) s, and keeps trying: .*\(([A-Z_]+), \w+\)$/s;

/**
 * Returns the fields of `host.error` for a process warning. The client warns about a background task
 * that keeps failing, which is judged like a call that failed. Any other warning has no code, so it
 * is a finding in every phase.
 */
export function describeWarning({ name, message }: Error, now: number): object {
  const [, seconds = 0, code] = STALL.exec(message) ?? [];
  return { task: name, startedAt: now - Number(seconds) * 1000, code, reason: message };
}
