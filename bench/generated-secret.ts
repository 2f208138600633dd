/**
 * Makes the embedded node of this process generate its own secret, as it does for a user who sets
 * none. With `--open`, the node stays open.
 */
export function useGeneratedSecret(): void {
  if (process.env['RAFTMQ_SECRET'] !== 'none') delete process.env['RAFTMQ_SECRET'];
}
