/** Bundles the dashboard and lit-html into one module, because browsers cannot resolve package names. */
import { build } from 'rolldown';
import { formatLicenses } from './libraries.js';

export async function bundleDashboard() {
  await build({
    input: 'lib/dashboard/main.ts',
    platform: 'browser',
    output: { file: 'dist/dashboard/main.js', comments: false, postFooter: formatLicenses },
  });
}
