import { createServer, type IncomingMessage } from 'node:http';
import test from 'ava';
import { eventually } from '../../support/wait.ts';
import { importExample, listen, planReplicas, REPLICA_IDS } from './replicas.ts';

const { rateLimit } = await importExample('rate-limiter.mjs');

const WINDOW_S = 3600;
const identify = ({ url }: IncomingMessage): string => String(url);
const LIMITS = {
  long: { name: 'long', limit: 50, windowMs: WINDOW_S * 1000, identify },
  short: { name: 'short', limit: 1, windowMs: 1000 },
};

test('three replicas admit exactly the limit, and set Retry-After', async (t) => {
  const nodes = await Promise.all(REPLICA_IDS.map(await planReplicas(t)));
  const urls = await Promise.all(
    nodes.map(({ client }) => {
      const server = createServer((request, response) => {
        const limiter = rateLimit(client, request.url === '/short' ? LIMITS.short : LIMITS.long);
        limiter(request, response, (error?: Error) => response.writeHead(error ? 503 : 200).end());
      });
      t.teardown(() => server.close().closeAllConnections());
      return listen(server);
    }),
  );
  const request = async (path: string, n = 0) => {
    const response = await fetch(`${urls[n % urls.length]}/${path}`);
    await response.text();
    return { status: response.status, seconds: Number(response.headers.get('retry-after')) };
  };
  const flood = (user: string) =>
    Promise.all(Array.from({ length: 150 }, (_, n) => request(user, n)));

  const startMs = performance.now();
  for (const replies of await Promise.all([flood('ada'), flood('grace')])) {
    const earliest = WINDOW_S - (performance.now() - startMs) / 1000 - 1;
    const rejected = replies.filter(({ status }) => status !== 200);
    t.is(replies.length - rejected.length, LIMITS.long.limit);
    for (const { status, seconds } of rejected)
      t.true(status === 429 && seconds >= earliest && seconds <= WINDOW_S, `${status} ${seconds}`);
  }
  await eventually(async () => (await request('ada')).seconds < WINDOW_S, 'the time counts down');

  const rejection = await eventually(async () => {
    const replies = await Promise.all(urls.map((_, n) => request('short', n)));
    return replies.find(({ status }) => status === 429) ?? false;
  });
  t.is(rejection.seconds, 1);
  await eventually(async () => (await request('short')).status === 200, 'a new window starts');

  await nodes[0]?.stop();
  t.like(await request('ada', 0), { status: 503 });
  t.like(await request('ada', 1), { status: 429 });
});
