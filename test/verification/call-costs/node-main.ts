/** Runs one node of the build in the first argument, with the settings in the second and the ID in the third. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const [directory = '.', settings = '{}', id = '1'] = process.argv.slice(2);
// The data is temporary, so the node needs no graceful shutdown when its parent is gone.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
const { createConfig, runNode, SILENT }: typeof import('../../../streams/index.ts') = await import(
  pathToFileURL(resolve(directory, 'dist/streams/index.js')).href
);
await runNode(createConfig(JSON.parse(settings)), Number(id), SILENT);
