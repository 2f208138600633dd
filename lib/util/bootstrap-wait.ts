/** Says why empty nodes have no leader, for their logs, health checks and replies, and for clients. */
export function describeBootstrapWait(missing: string): string {
  return (
    `waiting for node ${missing} before creating the cluster, which needs every listed node to be ` +
    'running with an empty data directory. Start all of them before you wait for any. If the cluster ' +
    'already exists, start its nodes with their data, and add new ones with --join (or autoJoin)'
  );
}
