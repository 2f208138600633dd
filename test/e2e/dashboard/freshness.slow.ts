/** Checks that the dashboard shows nothing old, partial or guessed as current, behind the manual's nginx. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { requestLink } from '../../support/dashboard.ts';
import { adaptBlock, NGINX, runNginx } from '../../support/nginx.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { ProcessCluster } from '../support/cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';

const CHROMIUM = findBrowser();
const nginxTest = testIf(CHROMIUM !== null && NGINX !== '', 'Chromium and nginx', {
  isSerial: true,
});
let browser: Browser;
/** The tests share this cluster, and each leaves all its nodes running. */
let cluster: ProcessCluster;

test.before(async () => {
  if (CHROMIUM === null || NGINX === '') return;
  const starting = ProcessCluster.start({
    nodes: 3,
    settings: { raft: { election: [1500, 3000] } },
  });
  [browser, cluster] = await Promise.all([openBrowser(CHROMIUM), starting]);
  await cluster.leader();
});

test.after.always(async () => {
  await browser?.close();
  await cluster?.close();
});

/** Logs in to the dashboard of a follower through nginx. Only the addresses differ from the manual. */
async function open(t: ExecutionContext) {
  const { leader, term } = await cluster.leader();
  const own = cluster.ids.find((id) => id !== leader) as number;
  const [directory, [port]] = [temporaryDirectory(t), await freePorts(1)];
  writeFileSync(join(directory, 'raftmq.htpasswd'), 'operator:{PLAIN}secret\n');
  const replacements = {
    'http://127.0.0.1:7401': `${cluster.address(own).http}`,
    '/etc/nginx': directory,
  };
  const locations = adaptBlock('docs/operating.md', replacements);
  runNginx(t, directory, `server { listen 127.0.0.1:${port}; ${locations} }`);
  const url = `http://127.0.0.1:${port}/raftmq`;
  await eventually(async () => (await fetch(`${url}/`)).status === 401);
  const page = await browser.newPage({
    httpCredentials: { username: 'operator', password: 'secret' },
    viewport: { width: 1100, height: 900 },
  });
  t.teardown(() => page.close());
  page.setDefaultTimeout(60_000);
  const errors: string[] = [];
  page.on('pageerror', ({ message }) => errors.push(message));
  page.on('console', (message) => message.text().includes('<rect>') && errors.push(message.text()));
  await page.goto(url + new URL(await requestLink(cluster.address(own).client)).hash);
  await see(page, '#headline', 'all 3 nodes are up');
  return { page, url, leader, term, own, errors };
}

function see(page: Page, selector: string, hasText: string | RegExp): Promise<void> {
  return page.locator(selector, { hasText }).first().waitFor();
}

/** Returns a function that lists every text that the header has had since this call. */
async function recordHeader(page: Page): Promise<() => Promise<string[]>> {
  await page.evaluate(`{
    const header = document.querySelector('header');
    globalThis.texts = new Set();
    const options = { subtree: true, childList: true, characterData: true };
    new MutationObserver(() => texts.add(header.innerText)).observe(header, options);
  }`);
  return () => page.evaluate<string[]>('[...texts]');
}

nginxTest(
  'a key shows all its versions in full, however many writes share its prefix',
  async (t) => {
    const client = cluster.client();
    const long = `${'x'.repeat(3000)} end`;
    for (const value of [long, 'second']) await client.put('order/1', value);
    for (let from = 0; from < 25_000; from += 5000) {
      await Promise.all(Array.from({ length: 5000 }, (_, i) => client.put('order/10', from + i)));
    }
    for (const value of ['third', 'fourth']) await client.put('order/1', value);
    const { page, url, errors } = await open(t);
    t.is((await page.request.get(`${url}/metrics`)).status(), 403);
    await page.locator('[data-key="order/1"]').click();
    await see(page, '.selected ol', 'third');
    const versions = page.locator('.selected li button');
    t.deepEqual(await versions.allTextContents(), ['"third"', '"second"', `"${'x'.repeat(199)}…`]);
    await versions.last().click();
    t.is(await page.textContent('.selected li pre'), JSON.stringify(long));
    await page.locator('.keys [data-key="order/10"]').click();
    await see(page, '.selected', 'Older versions are no longer kept, or exceed');
    t.is(await versions.first().textContent(), '24998');
    t.deepEqual(errors, []);
  },
);

nginxTest(
  "a dead letter's page has its ID in the commands, and a failed read hides it",
  async (t) => {
    const queue = cluster.client().queue('letters');
    const { id } = await queue.publish('undeliverable');
    for await (const job of queue.jobs({ onError: () => {} })) {
      await job.fail();
      break;
    }
    const { page, errors } = await open(t);
    await page.locator('#queues .dead a').click();
    await see(page, '#queue-page dl', '--retry ID');
    await page.getByRole('link', { name: `${id}`, exact: true }).click();
    await see(page, '#queue-page dl', `--retry ${id}`);
    t.notRegex(await page.innerText('#queue-page dl'), /\bID\b/);
    await page.route('**/look?*', (route) => route.fulfill({ status: 504, body: '<html>' }));
    await see(page, '#queue-page', 'Cannot read the data: a proxy replied with HTTP status 504');
    t.notRegex(await page.innerText('#queue-page'), /undeliverable/);
    await page.unrouteAll();
    await see(page, '#queue-page', 'undeliverable');
    t.deepEqual(errors, []);
  },
);

nginxTest(
  'the timeline stays at the present in a wider window, and says when it is not',
  async (t) => {
    const { page, leader, term, errors } = await open(t);
    // The browser's clock makes the history longer than the visible ten minutes.
    await page.clock.setSystemTime(Date.now() + 1_800_000);
    const measure = async () => ({
      x: 0,
      width: 0,
      ...(await page.locator('.time').boundingBox()),
    });
    await eventually(async () => (await measure()).width > 2500);
    await page.setViewportSize({ width: 1600, height: 900 });
    await cluster.kill(leader);
    await see(page, '#items', `Node ${leader} lost leadership`);
    const { x, width } = await measure();
    t.true(x + width <= 1600, `the present is at ${x + width} pixels`);
    t.notRegex(await page.innerText('#items'), /Back to the present/);
    await page.evaluate("document.querySelector('#timeline').scrollBy(-500, 0)");
    await page.getByRole('button', { name: 'Back to the present' }).click();
    await page.getByText('Back to the present').waitFor({ state: 'hidden' });
    cluster.boot(leader);
    await cluster.leader(term);
    await see(page, '#headline', 'all 3 nodes are up');
    t.deepEqual(errors, []);
  },
);

nginxTest(
  'a restart or a freeze of the serving node dates the page, without an alarm',
  async (t) => {
    const { page, own, errors } = await open(t);
    const readHeaders = await recordHeader(page);
    await cluster.signal(own, 'SIGTERM');
    await see(page, '#notice', /HTTP status 502.*Showing the data of \d\d:\d\d:\d\d/s);
    cluster.boot(own);
    await see(page, '#headline', 'all 3 nodes are up');
    await cluster.signal(own, 'SIGSTOP');
    await see(page, '#headline', `Lost connection to node ${own}`);
    const headers = await readHeaders();
    await cluster.signal(own, 'SIGCONT');
    t.deepEqual(
      headers.filter((text) => /Quorum is lost|cannot reach a quorum|No leader/.test(text)),
      [],
    );
    t.deepEqual(errors, []);
  },
);

nginxTest('a new cluster replaces the old one on an open page', async (t) => {
  const { page, leader, own, errors } = await open(t);
  await cluster.client().transfer(own);
  await see(page, '#items', `Node ${leader} lost leadership`);
  await cluster.killAll();
  await see(page, '#headline', 'Lost connection');
  rmSync(cluster.data, { recursive: true });
  const replacedAt = Date.now();
  for (const id of cluster.ids) cluster.boot(id);
  await see(page, '#headline', 'all 3 nodes are up');
  await see(page, '#items', 'became leader');
  const times = await page.evaluate<string[]>(
    "[...document.querySelectorAll('#items time')].map((it) => it.dateTime)",
  );
  t.deepEqual(
    times.filter((time) => Date.parse(time) < replacedAt),
    [],
  );
  t.deepEqual(errors, []);
});
