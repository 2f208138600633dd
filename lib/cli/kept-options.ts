import { throwConfigError } from '../util/config-errors.ts';

/** Many users set these for npm itself. */
const NPM_SETTINGS: readonly string[] = ['timeout', 'yes'];

/**
 * Refuses to run if npm has kept one of these options, which it does with all that come before `--`.
 * `npm run -s raftmq put a 1 --ttl=500` would otherwise write a key that never expires.
 */
export function refuseKeptOptions(names: readonly string[]): void {
  if (process.env['npm_package_name'] !== 'raftmq') return;
  const refuse = (word: string): never =>
    throwConfigError(`npm has kept ${word} for itself; put -- before the arguments`);
  const read = (name: string) =>
    process.env[`npm_config_${name.replaceAll('-', '_').toLowerCase()}`];
  for (const name of names.filter((it) => !NPM_SETTINGS.includes(it))) {
    // npm turns `--no-NAME` into an empty variable for NAME.
    if (name.startsWith('no-') ? read(name.slice(3)) === '' : read(name)) refuse(`--${name}`);
  }
  // It takes a negative number for an option, so `increment stock -5` would add 1.
  const number = Object.keys(process.env).find((name) => /^npm_config_\d+$/.test(name));
  if (number) refuse(number.replace('npm_config_', '-'));
}
