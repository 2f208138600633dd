/** Decides which libraries a bundle contains, and writes their license notices. */
import { globSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';

const readManifest = (folder) => JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'));
const { dependencies, peerDependencies } = readManifest('.');

const toPackageName = (specifier) => /^(?:@[^/]+\/)?[^/]+/.exec(specifier)[0];
/** Returns the folder of the library that contains a file, or undefined for the product's own. */
const findLibrary = (id) =>
  /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id.replaceAll('\\', '/'))?.[0];

export const isInLibrary = (id) => findLibrary(id) !== undefined;

/** Returns true if a user's installation provides `specifier`. A bundle contains everything else. */
export function isInstalled(specifier) {
  return (
    isBuiltin(specifier) || toPackageName(specifier) in { ...dependencies, ...peerDependencies }
  );
}

/** Returns true if `specifier` names a dependency that has no CommonJS build. */
export function isOnlyModule(specifier) {
  const name = toPackageName(specifier);
  if (!(name in dependencies)) return false;
  const { type, exports = null } = readManifest(`node_modules/${name}`);
  return type === 'module' && !JSON.stringify(exports).includes('"require":');
}

/** Returns a comment with the license of each library that has code in `chunk`. */
export function formatLicenses({ moduleIds }) {
  const folders = new Set(moduleIds.filter(isInLibrary).map(findLibrary));
  const formatLicense = (folder) => {
    const { name, version } = readManifest(folder);
    const [file] = globSync('{LICEN[CS]E,[Ll]icen[cs]e}*', { cwd: folder });
    if (file === undefined)
      throw new Error(`cannot bundle ${name}, because it has no license file`);
    const text = readFileSync(`${folder}/${file}`, 'utf8').trim().replaceAll('*/', '* /');
    return `/*! This file contains code of ${name} ${version}.\n\n${text}\n*/`;
  };
  return [...folders].sort().map(formatLicense).join('\n');
}
