/**
 * An application of any build that runs a `SteadyLoad` on the embedded node of a data directory. It
 * reports its start, and then answers each message, which names a method of the load, with null.
 * A violation ends it.
 *
 *     application.js BUILD DATA NAME shared|connect
 */
import { pathToFileURL } from 'node:url';
import type * as Library from '../../../lib/client/client.ts';
import type * as NodeLibrary from '../../../streams/index.ts';
import { type Load, PATIENT_MS, SteadyLoad } from './steady-load.ts';

const [build = '', data = '', name = '', mode] = process.argv.slice(2);
const importFile = (path: string) => import(pathToFileURL(`${build}/dist/${path}`).href);

async function open(): Promise<{ readonly client: Library.Client; stop(): Promise<unknown> }> {
  if (mode === 'connect') {
    const { connect }: typeof Library = await importFile('lib/client/client.js');
    const client = connect({ data, timeoutMs: PATIENT_MS });
    return { client, stop: () => client.close() };
  }
  const { startNode }: typeof NodeLibrary = await importFile('streams/index.js');
  const node = await startNode({ data, shared: true });
  await node.ready;
  return node;
}

process.once('disconnect', () => process.exit(1));
const application = await open();
const load = await SteadyLoad.start(application.client, name);
process.on('message', async (method: keyof Load) => {
  await load[method]();
  if (method === 'finish') await application.stop();
  process.send?.(null);
});
process.send?.(null);
