import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { type EmbeddedNode, startNode } from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
export const SMALL_VALUES = { 'client.valueBytes': 2048 };

export async function planService(t: ExecutionContext) {
  const plan = await planCluster(t);
  const { data, logger } = plan.common;
  const start = async (options: object = {}): Promise<EmbeddedNode> => {
    const node = await startNode({ data, logger, shared: true, ...options });
    t.teardown(() => node.stop());
    await node.ready;
    return node;
  };
  /** Returns how the node behaves, once `client` has reached it. */
  const observe = async ({ client }: EmbeddedNode) => {
    await client.put('small', 1, PATIENT);
    const toCode = ({ code }: { code: string }): string => code;
    const large = await client.put('large', Buffer.alloc(4096), PATIENT).then(() => 'ok', toCode);
    const [running] = findRunningNodes(data);
    await using keyless = connect({ endpoints: [String(running?.client)], ...PATIENT });
    const withoutKey = await keyless.get('small').then(() => 'ok', toCode);
    const closedBy = running?.access.serverKey ? 'own key' : 'given';
    return {
      large,
      access: withoutKey === 'UNAUTHORIZED' ? closedBy : withoutKey,
      http: running?.http,
    };
  };
  const countStarts = (): number =>
    plan.events.filter(({ event }) => event === 'node.start').length;
  return { ...plan, data, start, observe, countStarts };
}

export function createKeys(t: ExecutionContext): { 'access.keys': string } {
  const cwd = temporaryDirectory(t);
  execFileSync(process.execPath, [MAIN, 'keys', 'new'], { cwd });
  return { 'access.keys': join(cwd, 'keys') };
}
