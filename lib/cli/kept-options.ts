import { throwConfigError } from '../util/config-errors.ts';

/** Many users set these for npm itself. */
const NPM_SETTINGS: readonly string[] = ['timeout', 'yes'];

/**
 * Refuses to run if npm has kept one of these options, which it does with all that come before `--`.
 * `npm run -s raftmq put a 1 --ttl=500` would otherwise write a key that never expires.
 */
export function refuseKeptOptions(names: readonly string[]): void {
  if (process.env['npm_package_name'] !== 'raftmq') return;
  for (const name of names.filter((it) => !NPM_SETTINGS.includes(it))) {
    if (process.env[`npm_config_${name.replaceAll('-', '_').toLowerCase()}`])
      throwConfigError(`npm has kept --${name} for itself; put -- before the arguments`);
  }
}
