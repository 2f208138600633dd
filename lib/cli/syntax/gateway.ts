import { jsonOption, SUBSCRIBER_OPTIONS } from './common.ts';
import type { Syntax } from './types.ts';

export const DEFAULT_LISTEN = '127.0.0.1:7500';

export const GATEWAY = {
  summary: 'serve keys, queues and channels over HTTP',
  options: {
    listen: ['HOST:PORT', `the address to listen on (default: ${DEFAULT_LISTEN})`],
    tokens: ['FILE', 'the file that raftmq tokens add has written; changes need no restart'],
    'tls-cert': ['FILE', 'serve HTTPS with this PEM certificate chain; a renewal needs no restart'],
    'tls-key': ['FILE', 'the private key of the certificate'],
    'behind-proxy': [null, 'allow plain HTTP beyond loopback, because a proxy terminates TLS'],
    ...SUBSCRIBER_OPTIONS,
  },
  requires: { 'tls-cert': ['tls-key'], 'tls-key': ['tls-cert'] },
  manual: `
  TOKEN=$(raftmq tokens add shop --tokens tokens.json --allow publish:emails)
  raftmq gateway --tokens tokens.json &
  curl -H "Authorization: Bearer $TOKEN" -d '{"to":"ada"}' http://${DEFAULT_LISTEN}/v1/queues/emails/jobs

docs/api/routes.md lists the routes. /livez and /readyz need no token. /readyz fails without a leader or a readable
token file, and if the gateway's role is read although a token may write. For an invalid entry of the file, or a
new certificate that cannot be used, it stays at 200 and adds a line that starts with "warning:".
`,
} as const satisfies Syntax;

export const TOKENS = {
  arguments: '<ACTION> [NAME]',
  summary: 'manage the tokens of the HTTP gateway',
  options: {
    tokens: ['FILE', 'the token file; add creates it'],
    allow: ['GRANT...', 'with add or update: what the token may do; repeat for each grant'],
    json: jsonOption('each listed token'),
  },
  isStandalone: true,
  actions: ['add', 'update', 'list', 'remove'],
  manual: `
Actions:

  add NAME       create a token and print it; only its hash is stored
  update NAME    replace a token's grants; it keeps its secret, leases and idempotency keys
  list           list the names and grants
  remove NAME    revoke a token, which also ends its streams

Grants (the name of a queue or channel may end in *, and an empty prefix matches every key):

  read:PREFIX          read and watch keys
  write:PREFIX         also write and delete them
  publish:QUEUE        add jobs
  work:QUEUE           take, acknowledge and release jobs, and pause a group for a time
  manage:QUEUE         do both, and inspect, configure, purge or delete the queue
  send:CHANNEL         send messages
  subscribe:CHANNEL    receive messages
`,
} as const satisfies Syntax;
