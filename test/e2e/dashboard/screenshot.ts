import { writeFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import { requestLink } from '../../support/dashboard.ts';
import { ProcessCluster } from '../support/cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';

/**
 * Takes the dashboard screenshot for the docs. It runs a cluster under load and kills the leader.
 *
 *     npm run docs -- screenshot [FILE]        FILE defaults to docs/dashboard.png
 */
const FILE = process.argv[2] ?? 'docs/dashboard.png';
const SIZE = { width: 1280, height: 1400 };
const MARGIN = 28;
/** How long the load runs before and after the leader is killed. */
const BEFORE_MS = 45_000;
const AFTER_MS = 12_000;
const ITEMS = ['tea', 'salt', 'rice', 'olives', 'bread', 'coffee', 'lemons', 'figs'];

const path = findBrowser();
if (path === null)
  throw new Error('Chromium was not found; add it to the PATH or set RAFTMQ_CHROMIUM');
const cluster = await ProcessCluster.start({ nodes: 5, settings: { cluster: 'orders' } });
const browser = await openBrowser(path);
try {
  const { leader } = await cluster.leader();
  const dashboardNode = cluster.ids.find((id) => id !== leader) as number;
  const page = await browser.newPage({ viewport: SIZE, colorScheme: 'light' });
  await page.goto(await requestLink(cluster.address(dashboardNode).client));
  const load = new AbortController();
  const client = cluster.client();
  const work = generateLoad(client, cluster.client(), load.signal);
  await pause(BEFORE_MS);
  // Leadership may have moved to the node that serves the dashboard, which must not be killed.
  const now = await cluster.leader();
  const next = cluster.ids.find((id) => id !== dashboardNode) as number;
  if (now.leader === dashboardNode) await client.transfer(next);
  await cluster.kill(now.leader === dashboardNode ? next : now.leader);
  await pause(AFTER_MS);
  // Crop below the election diagram, because the lists after it are long.
  const { y = 0, height = 0 } = (await page.locator('#diagram').boundingBox()) ?? {};
  const clip = { x: 0, y: 0, width: SIZE.width, height: Math.ceil(y + height + MARGIN) };
  await writeFile(FILE, await page.screenshot({ clip }));
  load.abort();
  await work;
} finally {
  await browser.close();
  await cluster.close();
}

/** Writes orders at a varying rate, and reads each one three times with another client. */
async function generateLoad(client: Client, reader: Client, signal: AbortSignal): Promise<void> {
  for (let wave = 0; !signal.aborted; wave += 1) {
    const count = 8 + Math.round(5 * Math.sin(wave / 60));
    for (let i = 0; i < count; i += 1) {
      const number = wave * 13 + i;
      const key = `orders/${7000 + (number % 400)}`;
      const value = { item: ITEMS[number % ITEMS.length], count: 1 + (number % 5) };
      for (const request of [client.put(key, value), ...[1, 2, 3].map(() => reader.get(key))]) {
        request.catch((reason: unknown) => {
          if (!(reason instanceof RaftmqError)) throw reason;
        });
      }
    }
    await pause(50);
  }
}
