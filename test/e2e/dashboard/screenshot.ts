import { writeFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import { TestCluster } from '../cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';

/**
 * Takes the picture of the page that the manual shows, of a cluster that runs: clients write and read, and the
 * leader is killed.
 *
 *     npm run picture [FILE]        docs/dashboard.png if left out
 */
const FILE = process.argv[2] ?? 'docs/dashboard.png';
const SIZE = { width: 1280, height: 1400 };
const MARGIN = 28;
/** How long clients work before and after the leader is killed, in ms. */
const BEFORE_MS = 45_000;
const AFTER_MS = 12_000;
const ITEMS = ['tea', 'salt', 'rice', 'olives', 'bread', 'coffee', 'lemons', 'figs'];

const path = findBrowser();
if (path === null)
  throw new Error('there is no Chromium on the path, nor named by RAFTMQ_CHROMIUM');
const cluster = await TestCluster.start({ nodes: 5, settings: { cluster: 'orders' } });
const browser = await openBrowser(path);
try {
  const { leader } = await cluster.leader();
  const shown = cluster.ids.find((id) => id !== leader) as number;
  const page = await browser.newPage({ viewport: SIZE, colorScheme: 'light' });
  await page.goto(cluster.address(shown).http);
  const over = new AbortController();
  const client = cluster.client();
  const work = trade(client, over.signal);
  await pause(BEFORE_MS);
  // under load another one may lead by now, but not the one that shows the page when it is killed
  const now = await cluster.leader();
  const next = cluster.ids.find((id) => id !== shown) as number;
  if (now.leader === shown) await client.transfer(next);
  await cluster.kill(now.leader === shown ? next : now.leader);
  await pause(AFTER_MS);
  // down to the end of the election; the lists below go on and on
  const { y = 0, height = 0 } = (await page.locator('#diagram').boundingBox()) ?? {};
  const clip = { x: 0, y: 0, width: SIZE.width, height: Math.ceil(y + height + MARGIN) };
  await writeFile(FILE, await page.screenshot({ clip }));
  over.abort();
  await work;
} finally {
  await browser.close();
  await cluster.close();
}

/** Some orders a second, more and less, and each is looked at three times. */
async function trade(client: Client, signal: AbortSignal): Promise<void> {
  for (let wave = 0; !signal.aborted; wave += 1) {
    const count = 8 + Math.round(5 * Math.sin(wave / 60));
    for (let i = 0; i < count; i += 1) {
      const number = wave * 13 + i;
      const key = `orders/${7000 + (number % 400)}`;
      const value = { item: ITEMS[number % ITEMS.length], count: 1 + (number % 5) };
      for (const request of [client.put(key, value), ...[1, 2, 3].map(() => client.get(key))]) {
        request.catch((reason: unknown) => {
          if (!(reason instanceof RaftmqError)) throw reason;
        });
      }
    }
    await pause(50);
  }
}
