/** Runs the steps of life-cycle.long.ts, which starts this script in namespaces of its own. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { createNetwork } from './host.ts';
import { Installation } from './installation.ts';
import { installSoftware } from './software.ts';
import { STEPS } from './steps.ts';

const [root] = process.argv.slice(2);
assert(root && process.pid === 1, 'this script needs its own namespaces; run life-cycle.long.ts');
// The pipe closes when the test ends in any way. The kernel then ends every process of the namespace.
process.stdin.on('end', () => process.exit(1)).resume();

installSoftware(join(root, 'software'));
createNetwork();
const cluster = new Installation(root);
try {
  for (const [title, step] of Object.entries(STEPS)) {
    await step(cluster);
    console.log(title);
  }
} catch (error) {
  console.error(error);
  for (const { id, log } of cluster.hosts.values()) {
    console.error(`host ${id}:\n${log.split('\n').slice(-15).join('\n')}`);
  }
  process.exit(1);
}
process.exit(0);
