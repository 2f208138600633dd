import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { loadConfig } from '../../../config/load.ts';
import { resolveConfig } from '../../../lib/cli/settings.ts';
import { resolveOptions } from '../../../lib/server/embed/options.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { load } from '../../unit/config/fixture.ts';

const { nodes } = loadConfig({});
const NODES_JSON = JSON.stringify(nodes);

test('a majority creates a cluster only from the built-in list, or from its first nodes', (t) => {
  t.is(loadConfig({ settings: { cluster: 'mine' } }).bootstrap, 'majority');
  t.is(resolveConfig({ configFile: null, settings: { nodes: '3' } }).bootstrap, 'majority');
  t.is(loadConfig({ flags: { bootstrap: 'all' } }).bootstrap, 'all');
});

test('a node list from any source needs all its nodes, unless bootstrap is set', async (t) => {
  const data = temporaryDirectory(t);
  const file = join(data, 'config.json');
  writeFileSync(file, JSON.stringify({ nodes }));
  t.is(loadConfig({ file }).bootstrap, 'all');
  t.is(loadConfig({ file: 'config/default.json' }).bootstrap, 'all');
  t.is(loadConfig({ flags: { nodes: NODES_JSON } }).bootstrap, 'all');
  t.is(load({ environment: { RAFTMQ_NODES: NODES_JSON } }).bootstrap, 'all');
  t.is(loadConfig({ settings: { nodes } }).bootstrap, 'all');
  t.is(loadConfig({ file, flags: { bootstrap: 'majority' } }).bootstrap, 'majority');
  const options = { id: 1, data, members: { 1: '127.0.0.1:7610', 2: '127.0.0.1:7620' } };
  for (const machine of [null, 'counter']) {
    t.is((await resolveOptions(machine, options)).config.bootstrap, 'all');
    const settings = { bootstrap: 'majority' };
    t.is((await resolveOptions(machine, { ...options, settings })).config.bootstrap, 'majority');
  }
});
