/** Reads the commands of the manual and of the units. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const MANUAL = readFileSync('docs/systemd.md', 'utf8');
const SECURITY = readFileSync('docs/security.md', 'utf8');
export const SECRET_FILE = '/etc/raftmq.env';

/** Returns the code blocks below a heading of docs/systemd.md, or of another page. */
export function readBlocks<Name extends string>(
  heading: string,
  names: readonly Name[],
  page = MANUAL,
): Record<Name, string> {
  const sections = page.split(/^#+ (?=[A-Z][^\n]*\n\n)/m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const blocks = [...section.matchAll(/^```\w+\n(.*?)\n```/gms)].map(([, code]) => code);
  assert.equal(blocks.length, names.length, `"${heading}" must have the code blocks ${names}`);
  return Object.fromEntries(names.map((name, i) => [name, blocks[i]])) as Record<Name, string>;
}

export const RECIPE = {
  ...readBlocks('Installing', ['createSecret', 'prepare', 'start', 'check']),
  ...readBlocks('Running commands', ['loadSecret', 'inspect']),
  ...readBlocks('Volumes that appear late', ['fstab']),
  ...readBlocks('Using another data directory', ['allowDataPath']),
  ...readBlocks('Adding a host', ['members']),
  ...readBlocks('Removing or replacing a host', ['remove', 'retire']),
  ...readBlocks('Restarting a node', ['restart']),
  ...readBlocks('Restoring the cluster', ['moveData', 'restore']),
  ...readBlocks('Installing named keys', ['keySettings', 'installKeys']),
  ...readBlocks('Upgrading', ['installUnits']),
  ...readBlocks('Changing the secret', ['storeSecret']),
  ...readBlocks('Rotate the secret', ['chooseSecrets'], SECURITY),
};

/** The commands with which the rounds of "Rotate the secret" begin. */
export const ROUNDS: readonly string[] = SECURITY.match(/(?<=^\| \d \| `)export [^`]+/gm) ?? [];
assert.equal(ROUNDS.length, 3, '"Rotate the secret" must have a table of three rounds');

/** The start of an operator's session, on a host that may not have the secret yet. */
export const LOGIN = `if [ -e ${SECRET_FILE} ]; then ${RECIPE.loadSecret}; fi`;

/**
 * Returns the values of a setting of a unit. A shell splits these command lines as systemd does.
 *
 * @param instance the value of `%i`.
 */
export function readSetting(file: string, name: string, instance: string): readonly string[] {
  const text = readFileSync(file, 'utf8').replaceAll('\\\n', ' ');
  const escapes: Record<string, string> = { '%i': instance, '%%': '%', $$: '$' };
  return [...text.matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map(([, value = '']) =>
    value.replace(
      /[%$]./g,
      (match) => escapes[match] ?? assert.fail(`systemd would expand ${match} in ${file}`),
    ),
  );
}
