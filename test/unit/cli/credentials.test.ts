import test from 'ava';
import { resolveCredentials } from '../../../lib/cli/connection-options.ts';

for (const name of ['RAFTMQ_ACCESS__KEYS', 'RAFTMQ_access__keys', 'raftmq_access__keys']) {
  test.serial(`a command with --endpoints finds the cluster key through ${name}`, (t) => {
    const options = { endpoints: 'tcp://127.0.0.1:7201' };
    const args = { options, settings: {}, configFile: null, positionals: [] };
    t.deepEqual(resolveCredentials(args), {});
    process.env[name] = '/keys';
    t.teardown(() => void delete process.env[name]);
    t.is(resolveCredentials(args).keys, '/keys/cluster.key_secret');
  });
}
