import type { RedisServer } from '../redis-server.ts';
import type { Driver } from './driver.ts';

type PerProcess = { readonly isPerProcess: true };

/** How an application reaches a system. `library` is a module URL, and `main` the path of a command. */
export type Backend =
  | { readonly kind: 'embedded'; readonly library: string; readonly data: string }
  | { readonly kind: 'client'; readonly library: string; readonly endpoints: readonly string[] }
  | { readonly kind: 'gateway'; readonly url: string; readonly secret: string }
  | ({ readonly kind: 'command'; readonly main: string; readonly endpoint: string } & PerProcess)
  | { readonly kind: 'pipe'; readonly main: string; readonly endpoint: string }
  | { readonly kind: 'ioredis' | 'redis-pipe'; readonly redis: RedisServer['redis'] }
  | ({ readonly kind: 'redis-cli'; readonly redis: RedisServer['redis'] } & PerProcess)
  | { readonly kind: 'etcd-grpc' | 'etcd-json' | 'amqplib'; readonly url: string }
  | ({ readonly kind: 'etcdctl'; readonly url: string } & PerProcess);

/** Loads only the libraries of one system. */
export async function openDriver(backend: Backend): Promise<Driver> {
  switch (backend.kind) {
    case 'embedded':
      return (await import('./library-driver.ts')).embed(backend.library, backend.data);
    case 'client':
      return (await import('./library-driver.ts')).connectTo(backend.library, backend.endpoints);
    case 'gateway':
      return (await import('./gateway-driver.ts')).useGateway(backend.url, backend.secret);
    case 'command':
      return (await import('./command-drivers.ts')).useCommands(backend.main, backend.endpoint);
    case 'pipe':
      return (await import('./command-drivers.ts')).usePipes(backend.main, backend.endpoint);
    case 'ioredis':
      return (await import('./redis-drivers.ts')).useIoredis(backend.redis);
    case 'redis-cli':
      return (await import('./redis-drivers.ts')).useRedisCli(backend.redis);
    case 'redis-pipe':
      return (await import('./redis-drivers.ts')).useRedisPipe(backend.redis);
    case 'etcd-grpc':
      return (await import('./etcd-drivers.ts')).useGrpc(backend.url);
    case 'etcd-json':
      return (await import('./etcd-drivers.ts')).useJsonGateway(backend.url);
    case 'etcdctl':
      return (await import('./etcd-drivers.ts')).useEtcdctl(backend.url);
    case 'amqplib':
      return (await import('./rabbitmq-driver.ts')).useAmqplib(backend.url);
  }
}
