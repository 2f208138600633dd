/**
 * The application of `npm run benchmark -- watchers`. Its arguments are the URL of a build's client
 * library, the client endpoints, and the number of clients, each of which watches its own prefix.
 */
import type * as Library from '../lib/client/client.ts';

const [library = '', endpoints = '', count] = process.argv.slice(2);
const { connect }: typeof Library = await import(library);

for (let i = 0; i < Number(count); i += 1) {
  const client = connect({ endpoints: endpoints.split(','), timeoutMs: 60_000 });
  await client.watch({ prefix: `services/${i}/` }).ready;
}
process.once('disconnect', () => process.exit()).send?.('ready');
