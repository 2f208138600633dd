import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import test, { type ExecutionContext } from 'ava';
import type { AxeResults } from 'axe-core';
import type { Browser, Page } from 'playwright-core';
import { TestCluster } from '../cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';

/** Bound that only a hang exceeds. */
const WAIT = { timeout: 60_000 };
const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');
const MARKUP = '<img src="http://192.0.2.1/x" onerror="document.title = 1"><b>tea</b>';

const path = findBrowser();
let browser: Browser;
let cluster: TestCluster;
/** Who was killed, and the term that the last of them led. */
const killed: number[] = [];
let over = 0;

test.before(async () => {
  if (path === null) return;
  // patient, so that a busy machine does not change leaders while a page is read
  const settings = { raft: { election: [1500, 3000] } };
  const starting = TestCluster.start({ nodes: 3, settings });
  [browser, cluster] = await Promise.all([openBrowser(path), starting]);
  await cluster.leader();
  await cluster.client().put(`orders/${MARKUP}`, { item: MARKUP });
});

test.after.always(async () => {
  await browser?.close();
  await cluster?.close();
});

const shown = test.macro({
  async exec(t, body: (t: ExecutionContext) => Promise<void>) {
    if (path !== null) return await body(t);
    t.log('not run: there is no Chromium on the path, nor named by RAFTMQ_CHROMIUM');
    t.pass();
  },
  title: (rule) => `the page ${rule}`,
});

/** The page of a node that follows, and where all its requests went. */
async function open(t: ExecutionContext, scheme: 'light' | 'dark' = 'light') {
  const { leader, term } = await cluster.leader(over);
  const own = cluster.ids.find((id) => id !== leader && !killed.includes(id)) as number;
  const { http } = cluster.address(own);
  const page = await browser.newPage({ colorScheme: scheme, reducedMotion: 'reduce' });
  t.teardown(() => page.close());
  const asked: string[] = [];
  const faults: string[] = [];
  page.on('request', (request) => asked.push(new URL(request.url()).origin));
  page.on('pageerror', ({ message }) => faults.push(message));
  await page.goto(http);
  await page.waitForSelector(`[data-node="${leader}"][data-role=leader]`, WAIT);
  const killLeader = async (): Promise<void> => {
    killed.push(leader);
    over = term;
    await cluster.kill(leader);
  };
  return { page, leader, killLeader, own, http, asked, faults };
}

test.serial('shows text of users as text, and asks nobody but its node', shown, async (t) => {
  const { page, http, asked, faults } = await open(t);
  await page.fill('#prefix', 'orders/');
  await page.getByRole('button', { name: MARKUP }).click(WAIT);
  await page.waitForSelector('.selected pre', WAIT);
  t.is(await page.textContent('.selected h3'), `orders/${MARKUP}`);
  t.deepEqual(JSON.parse((await page.textContent('.selected pre')) ?? ''), { item: MARKUP });
  // the value changes as one looks, and what it was is told
  await cluster.client().put(`orders/${MARKUP}`, 'paid');
  await page.locator('.selected li', { hasText: 'item' }).waitFor(WAIT);
  t.is(await page.textContent('.selected pre'), '"paid"');
  t.is(await page.locator('img').count(), 0);
  t.deepEqual([...new Set(asked)], [http]);
  t.deepEqual(faults, []);
});

test.serial('can be read and used by everybody, in light and dark', shown, async (t) => {
  for (const scheme of ['light', 'dark'] as const) {
    const { page } = await open(t, scheme);
    await page.waitForSelector('.keys button', WAIT);
    await page.evaluate(readFileSync(AXE, 'utf8'));
    const { violations, passes } = await page.evaluate<AxeResults>('axe.run()');
    t.deepEqual(
      violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`)),
      [],
    );
    t.true(passes.some(({ id }) => id === 'color-contrast'));
    if (scheme === 'light') await useKeyboard(t, page);
  }
});

/** From the top by Tab and Enter alone: to a key, and to its value. */
async function useKeyboard(t: ExecutionContext, page: Page): Promise<void> {
  const reached: string[] = [];
  for (let i = 0; i < 100 && reached.at(-1) !== 'key'; i += 1) {
    await page.keyboard.press('Tab');
    const what = 'document.activeElement.dataset.do ?? document.activeElement.id';
    reached.push(await page.evaluate<string>(what));
  }
  for (const part of ['span', 'timeline', 'election', 'diagram', 'prefix', 'key']) {
    t.true(reached.includes(part), `${part} is not among ${reached}`);
  }
  await page.keyboard.press('Enter');
  await page.waitForSelector('.selected pre', WAIT);
}

test.serial('shows that the leader was killed, who leads now, and why', shown, async (t) => {
  const { page, leader, killLeader } = await open(t);
  const killedAt = performance.now();
  await killLeader();
  await page.waitForSelector(`[data-node="${leader}"][data-role=down]`, WAIT);
  const downMs = performance.now() - killedAt;
  await page.waitForSelector('[data-role=leader]', WAIT);
  t.log(
    `down after ${downMs.toFixed()} ms, another leader after ${(performance.now() - killedAt).toFixed()} ms`,
  );
  await page.getByText(`Node ${leader} lost leadership`).first().waitFor(WAIT);
  await page.waitForSelector('#diagram .RequestVoteReply', WAIT);
  t.regex(
    (await page.textContent('#headline')) ?? '',
    /^Node \d is the leader, 2 of 3 nodes are up$/,
  );
});

test.serial('says so when its own node is cut off, and names the others', shown, async (t) => {
  const { page, own, killLeader } = await open(t);
  await killLeader();
  await page
    .getByText(`Node ${own}, which serves this dashboard, cannot reach a quorum`)
    .waitFor(WAIT);
  t.true((await page.locator('#notice a').count()) > 0);
  await cluster.kill(own);
  await page.getByText(`Lost connection to node ${own}`).waitFor(WAIT);
});
