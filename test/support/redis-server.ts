import { findRedis, type RedisServer, startRedis } from '../../bench/redis-server.ts';
import { testIf } from './prerequisite.ts';
import { temporaryDirectory } from './temporary.ts';

export const HAS_REDIS = findRedis() !== undefined;

/** Declares a test that is reported as skipped unless `redis-server` is on the `PATH`. */
export const redisTest = testIf(HAS_REDIS, 'redis-server');

/** Starts an empty Redis on a free loopback port, and kills it when the test ends. */
export async function startRedisServer(t: {
  teardown(cleanup: () => Promise<void> | void): void;
}): Promise<RedisServer['redis']> {
  const server = await startRedis({
    directory: temporaryDirectory(t),
    use(resource) {
      t.teardown(() => resource.close());
      return resource;
    },
  });
  if (!server) throw new Error('redis-server is not on the PATH; declare this test with redisTest');
  return server.redis;
}
