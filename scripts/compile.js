/**
 * Compiles the project incrementally, and bundles the product's modules in place (see bundle.js).
 * With `--unbundled`, it removes the bundle instead, which coverage needs.
 *
 * An incremental `tsc -b` on its own would replace only the changed modules, and leave their old
 * code in the bundle. This script therefore keeps tsc's record of earlier builds under another name.
 * Without that record, `tsc -b` compiles every module again, which gives a correct unbundled build.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, globSync, renameSync, rmSync } from 'node:fs';
import { bundle, unbundle } from './bundle.js';
import { bundleDashboard } from './bundle-dashboard.js';

const PLAIN_RECORD = 'dist/.tsbuildinfo';
const OWN_RECORD = 'dist/.bundled.tsbuildinfo';

const tsc = (args) =>
  spawnSync(`node node_modules/typescript/bin/tsc ${args}`, { shell: true, stdio: 'inherit' })
    .status ?? 1;

// A checkout may have these from the build of another commit, and npm would then omit files.
for (const path of globSync('dist/**/.npmignore')) rmSync(path);

// If tsc has run on its own since the last build, only its record describes the files in dist/.
if (existsSync(PLAIN_RECORD)) renameSync(PLAIN_RECORD, OWN_RECORD);
const statuses = [tsc(`-p . --tsBuildInfoFile ${OWN_RECORD}`), tsc('-b lib/dashboard')];
process.exitCode = Math.max(...statuses);
await bundleDashboard();
// tsc writes its output despite type errors, so the bundle must follow it in that case too.
if (process.argv.includes('--unbundled')) unbundle();
else await bundle();
