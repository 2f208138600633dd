import { listClusterKeys, readClientCredentials } from '../../auth/keyring.ts';
import {
  deriveRoleKey,
  findSecret,
  formatSecret,
  generateSecret,
  isClusterKey,
  SECRET_VARIABLE,
} from '../../auth/secret.ts';
import { throwConfigErrorIf } from '../../util/config-errors.ts';
import type { SECRET } from '../syntax/access.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { printLine } from '../terminal.ts';

/** `raftmq secret`: prints a value for `RAFTMQ_SECRET`. It contacts no node and writes no file. */
export async function run({ options: { role, keys } }: ParsedArgs<typeof SECRET>): Promise<number> {
  if (role !== undefined) {
    const pairs = listClusterKeys(findSecret()) ?? [];
    throwConfigErrorIf(
      !pairs.some(Boolean) && `--role needs the cluster's secret: set ${SECRET_VARIABLE} to it`,
    );
    printLine(formatSecret(pairs.map((pair) => pair && deriveRoleKey(pair, role))));
  } else printLine(keys === undefined ? generateSecret() : formatKeyFile(keys));
  return 0;
}

/** A client's key gets one entry for each of the cluster's, so that it lasts through a rotation. */
function formatKeyFile(path: string): string {
  const key = readClientCredentials(path);
  const pairs = isClusterKey(key) ? [] : (listClusterKeys(findSecret()) ?? []);
  if (!pairs.some(Boolean)) return formatSecret([key]);
  return formatSecret(pairs.map((it) => it && { pair: key.pair, serverKey: it.publicKey }));
}
