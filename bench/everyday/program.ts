/**
 * The application of one system. Its argument is a `Backend` as JSON. It sends a message once it is
 * ready and after each load, and exits if a load fails. Its memory is measured, so it imports only
 * the driver that it uses.
 */
import type { Backend, Driver } from './driver.ts';
import { Loads } from './loads.ts';

process.once('disconnect', () => process.exit());
const loads = new Loads(await openDriver(JSON.parse(process.argv[2] ?? '')));
process.on('message', async ([name, ...args]: [keyof Loads, ...unknown[]]) => {
  await Reflect.apply(loads[name], loads, args);
  process.send?.('done');
});
process.send?.('ready');

async function openDriver(backend: Backend): Promise<Driver> {
  switch (backend.kind) {
    case 'embedded':
      return (await import('./raftmq-driver.ts')).embedNode(backend);
    case 'cluster':
      return (await import('./raftmq-driver.ts')).connectToNodes(backend);
    case 'redis':
      return (await import('./redis-driver.ts')).connectToRedis(backend);
    case 'etcd':
      return (await import('./etcd-driver.ts')).connectToEtcd(backend);
  }
}
