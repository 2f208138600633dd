/** Prints c8's totals for each folder in .c8rc.json. Its own reports list every subfolder separately. */
import { readFileSync } from 'node:fs';
import { resolve, sep } from 'node:path';

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));
const files = Object.entries(readJson('coverage/coverage-summary.json'));

function formatShare(folder, metric) {
  const counts = files.filter(([path]) => path.startsWith(resolve(folder) + sep));
  const sum = (field) => counts.reduce((total, [, file]) => total + file[metric][field], 0);
  const [covered, total] = [sum('covered'), sum('total')];
  return `${metric} ${((100 * covered) / total).toFixed(1)}% (${covered}/${total})`.padEnd(30);
}

for (const pattern of readJson('.c8rc.json').include) {
  const folder = pattern.slice('dist/'.length, pattern.indexOf('/*'));
  const shares = ['branches', 'functions', 'lines'].map((metric) => formatShare(folder, metric));
  console.log(`${folder.padEnd(18)}${shares.join('')}`.trimEnd());
}
console.log('coverage/index.html shows the code that did not run');
