import type { Harness } from '../../lib/cli/bench/harness.ts';
import { connect } from '../../lib/client/client.ts';
import type { CostContext } from '../queue-costs.ts';

/** Runs a measurement on a new cluster, and stops that so that it cannot disturb the next one. */
export async function withOwnCluster<Result>(
  harness: Harness,
  name: string,
  nodes: number,
  measure: (context: CostContext) => Promise<Result>,
): Promise<Result> {
  const cluster = await harness.startCluster(name, { nodes });
  await cluster.waitUntilWritable();
  const client = harness.use(connect({ endpoints: cluster.addresses.map((it) => it.client) }));
  const result = await Promise.race([measure({ client, cluster }), cluster.crashed]);
  await client.close();
  await cluster.close();
  return result;
}

export function printFigures(harness: Harness, load: string, figures: object): void {
  const text = Object.entries(figures).map((figure) => figure.join(' '));
  harness.printResult({ load, ...figures }, `${load}: ${text.join(', ')}`);
}
