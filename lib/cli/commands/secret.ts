import { readClientCredentials } from '../../auth/keyring.ts';
import {
  DERIVED_ROLES,
  deriveRoleKey,
  findSecret,
  formatSecret,
  generateSecret,
  parseClusterSecret,
  SECRET_VARIABLE,
} from '../../auth/secret.ts';
import { throwConfigError, throwConfigErrorIf } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { printLine } from '../terminal.ts';

/** `raftmq secret`: prints a value for `RAFTMQ_SECRET`. It contacts no node and writes no file. */
export async function run({ options: { role, keys }, positionals }: ParsedArgs): Promise<number> {
  // The argument is not quoted, because it may be a secret.
  throwConfigErrorIf(
    positionals.length > 0 && `secret takes no argument; with --role, it reads ${SECRET_VARIABLE}`,
  );
  const fromFile = keys === undefined ? undefined : formatSecret([readClientCredentials(keys)]);
  printLine(
    role === undefined ? (fromFile ?? generateSecret()) : limit(findSecret(fromFile), role),
  );
  return 0;
}

function limit(secret: string | undefined, name: string): string {
  const role =
    DERIVED_ROLES.find((known) => known === name) ??
    throwConfigError('--role must be read or write; the secret itself has the role admin');
  const pairs = secret === undefined ? [] : parseClusterSecret(secret);
  throwConfigErrorIf(
    !pairs.some(Boolean) && `--role needs the cluster's secret: set ${SECRET_VARIABLE} to it`,
  );
  return formatSecret(pairs.map((pair) => pair && deriveRoleKey(pair, role)));
}
