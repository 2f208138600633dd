import { choice } from '../../../config/values.ts';
import { ROLES } from '../../protocol/client/operations.ts';
import { jsonOption } from './common.ts';
import type { Syntax } from './types.ts';

export const SECRET = {
  summary: 'print a secret for RAFTMQ_SECRET',
  options: {
    role: [
      'ROLE',
      'print a value that has only the role read or write, derived from RAFTMQ_SECRET',
      choice(['read', 'write']),
    ],
    keys: [
      'FILE',
      "print the value of this NAME.key_secret file; a client's gets an entry for each one in RAFTMQ_SECRET",
    ],
  },
  isStandalone: true,
  exclusive: [['role', 'keys']],
  manual: `
One secret authenticates and encrypts every connection. Nodes, clients, commands and the gateway read it from
the variable RAFTMQ_SECRET. A node that other hosts can reach does not start without it.

  raftmq secret                  print a new secret, which has the role admin
  raftmq secret --role write     print a value for a client, derived from RAFTMQ_SECRET

The variable can be a list. A node listens with the first entry, and accepts all of them. Restart the nodes one
at a time with each of these values, and give the clients both entries before the second round:

  none,NEW   NEW,none   NEW      close an open cluster
  OLD,NEW    NEW,OLD    NEW      rotate the secret
`,
} as const satisfies Syntax;

export const KEYS = {
  arguments: '<ACTION> [NAME]',
  summary: 'create, list and revoke the named keys of clients',
  options: {
    role: [
      'ROLE',
      'with add: the role of the client, which is read, write or admin',
      choice(ROLES),
    ],
    public: [
      'FILE',
      "with add: use the client's existing public key (default: generate a key pair)",
    ],
    endpoints: ['LIST', 'with list: check that these nodes have the same keys: tcp://HOST:PORT,…'],
    json: jsonOption('each key'),
  },
  actions: ['add', 'remove', 'list', 'new'],
  manual: `
Most clusters need only raftmq secret. A named key belongs to one client, and can be revoked by itself:

  raftmq keys add shop --role write          authorize a client in the directory "keys", and create shop.key_secret
  copy the directory "keys" to every node
  raftmq node --id 1 --access.keys keys      start every node with this setting
  raftmq shell --keys shop.key_secret        connect as that client

Actions:

  add NAME       authorize a client; nodes reload the directory every 2 s, so no restart is needed
  remove NAME    revoke a key, including on open connections
  list           list the authorized keys; with --endpoints or --data, also check that nodes have them
  new            create cluster.key_secret, for nodes without RAFTMQ_SECRET; with it, only the public cluster.key
`,
} as const satisfies Syntax;
