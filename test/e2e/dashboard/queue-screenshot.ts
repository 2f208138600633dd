import { setTimeout as pause } from 'node:timers/promises';
import { requestLink } from '../../support/dashboard.ts';
import { ProcessCluster } from '../support/cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';

/**
 * Takes the screenshot of the page of a queue for the docs.
 *
 *     npm run docs -- queue-screenshot [FILE]        FILE defaults to docs/queue-page.png
 */
const FILE = process.argv[2] ?? 'docs/queue-page.png';
const LOAD_MS = 6000;

const path = findBrowser();
if (path === null)
  throw new Error('Chromium was not found; add it to the PATH or set RAFTMQ_CHROMIUM');
const cluster = await ProcessCluster.start({ nodes: 3, settings: { cluster: 'orders' } });
const browser = await openBrowser(path);
try {
  const { leader } = await cluster.leader();
  const queue = cluster.client().queue<{ order: number; url: string }>('webhooks');
  await queue.configure({ maxAttempts: 3, backoffMs: 10, keepCompleted: { count: 4 } });
  queue.work(({ value }) => deliver(value.url), { concurrency: 8, onError: () => {} });
  await queue.publish(
    { order: 7012, url: 'https://old.example.com/hook' },
    { key: 'order/7012', priority: 5 },
  );
  await queue.publish({ order: 7044, url: 'https://old.example.com/hook' }, { key: 'order/7044' });
  const page = await browser.newPage({
    viewport: { width: 1280, height: 600 },
    colorScheme: 'light',
  });
  await queue.configure({ rateLimit: { count: 100, periodMs: 60_000 } });
  const link = await requestLink(cluster.address(leader).client);
  await page.goto(link.replace('#', '?queue=webhooks&state=completed#'));
  const isLimited = () => page.getByText('at its rate limit').isVisible();
  const endMs = performance.now() + LOAD_MS;
  for (let order = 7100; performance.now() < endMs || !(await isLimited()); order += 1) {
    const delayMs = order % 10 === 0 ? 60_000 : 0;
    await queue.publish({ order, url: 'https://example.com/hook' }, { delayMs });
  }
  await page.screenshot({ path: FILE, fullPage: true });
} finally {
  await browser.close();
  await cluster.close();
}

/** Fails as `fetch` does, without using the network. The stack has no path of this host. */
async function deliver(url: string): Promise<object> {
  if (!url.includes('old.')) return await pause(20, { status: 200 });
  const error = new TypeError('fetch failed', {
    cause: new Error('getaddrinfo ENOTFOUND old.example.com'),
  });
  throw Object.assign(error, { stack: '    at async deliver (file:///app/webhooks.js:14:20)' });
}
