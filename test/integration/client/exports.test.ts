import test from 'ava';
import { Client, ConfigError, connect, RaftmqError, Raw } from '../../../lib/client/client.ts';

test('raftmq exports every released class and function', (t) => {
  for (const exported of [Client, ConfigError, RaftmqError, Raw, connect]) {
    t.is(typeof exported, 'function');
  }
});
