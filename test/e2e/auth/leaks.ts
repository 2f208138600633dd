import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import type { ProcessCluster } from '../support/cluster.ts';

export const KEY_DIGITS = 64;
/** The flight recorder adds the traffic of a node to the files that must not contain a secret. */
export const RECORDING = { record: { bytes: 1 << 20 } };

/** Stops the nodes, and returns the secret keys that their logs or files contain in any encoding. */
export async function findLeaks(
  nodes: ProcessCluster,
  values: readonly string[],
): Promise<string[]> {
  for (const id of nodes.ids) await nodes.signal(id, 'SIGTERM');
  const texts = readdirSync(nodes.data, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
    .concat(nodes.ids.map((id) => nodes.log(id)));
  return values
    .map((value) => Buffer.from(value.slice(0, KEY_DIGITS), 'hex'))
    .flatMap((key) => [key.toString('hex'), key.toString('latin1'), encodeZ85(key)])
    .filter((key) => texts.some((text) => text.includes(key)));
}
