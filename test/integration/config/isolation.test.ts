import test from 'ava';
import nconf from 'nconf';
import { loadConfig } from '../../../config/load.ts';
import { createConfig } from '../../../streams/index.ts';
import { load, withEnvironment } from '../../unit/config/fixture.ts';

test('an embedded node ignores the environment of its process', (t) => {
  const environment = { RAFTMQ_cluster: 'other', RAFTMQ_unknown: '1', RAFTMQ_CONFIG: 'missing' };
  t.is(withEnvironment(environment, () => createConfig({})).cluster, 'local');
});

test('loading ignores process.argv', (t) => {
  process.argv.push('--cluster', 'other', '--no-data');
  t.teardown(() => process.argv.splice(-3));
  t.like(createConfig({}), { cluster: 'local', data: 'data' });
  t.like(load(), { cluster: 'local', data: 'data' });
});

test("loading neither reads nor changes the application's global nconf instance", (t) => {
  nconf.use('memory').set('cluster', 'application');
  t.is(
    load({ flags: { data: 'here' }, environment: { RAFTMQ_runtime: 'async' } }).cluster,
    'local',
  );
  t.deepEqual(nconf.get(), { cluster: 'application' });
});

test('loading does not modify the objects that the caller passes', (t) => {
  const flags = { 'raft.heartbeat': '40' };
  const settings = { raft: { heartbeat: 60, diskStall: 900 } };
  t.like(loadConfig({ flags, settings }).raft, { heartbeat: 40, diskStall: 900 });
  t.deepEqual(flags, { 'raft.heartbeat': '40' });
  t.deepEqual(settings, { raft: { heartbeat: 60, diskStall: 900 } });
});
