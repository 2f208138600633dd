import { listClusterKeys, readClientCredentials } from '../../auth/keyring.ts';
import {
  DERIVED_ROLES,
  deriveRoleKey,
  findSecret,
  formatSecret,
  generateSecret,
  isClusterKey,
  SECRET_VARIABLE,
} from '../../auth/secret.ts';
import { throwConfigError, throwConfigErrorIf } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { printLine } from '../terminal.ts';

/** `raftmq secret`: prints a value for `RAFTMQ_SECRET`. It contacts no node and writes no file. */
export async function run({ options: { role, keys } }: ParsedArgs): Promise<number> {
  throwConfigErrorIf(role !== undefined && keys !== undefined && 'give either --role or --keys');
  if (role !== undefined) printLine(formatRole(role));
  else printLine(keys === undefined ? generateSecret() : formatKeyFile(keys));
  return 0;
}

/** A client's key gets one entry for each of the cluster's, so that it lasts through a rotation. */
function formatKeyFile(path: string): string {
  const key = readClientCredentials(path);
  const pairs = isClusterKey(key) ? [] : (listClusterKeys(findSecret()) ?? []);
  if (!pairs.some(Boolean)) return formatSecret([key]);
  return formatSecret(pairs.map((it) => it && { pair: key.pair, serverKey: it.publicKey }));
}

function formatRole(name: string): string {
  const role =
    DERIVED_ROLES.find((known) => known === name) ??
    throwConfigError('--role must be read or write; the secret itself has the role admin');
  const pairs = listClusterKeys(findSecret()) ?? [];
  throwConfigErrorIf(
    !pairs.some(Boolean) && `--role needs the cluster's secret: set ${SECRET_VARIABLE} to it`,
  );
  return formatSecret(pairs.map((pair) => pair && deriveRoleKey(pair, role)));
}
