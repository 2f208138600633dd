/** Formats a duration as `600.0 s`. The unit is fixed, because scripts parse the replies of commands. */
export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
