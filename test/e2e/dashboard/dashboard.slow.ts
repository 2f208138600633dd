import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { AxeResults } from 'axe-core';
import type { Browser, Page } from 'playwright-core';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import { connect } from '../../../lib/client/client.ts';
import { requestLink } from '../../support/dashboard.ts';
import { testIf } from '../../support/prerequisite.ts';
import { startSingleNode } from '../../support/single-node.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { ProcessCluster } from '../support/cluster.ts';
import { findBrowser, openBrowser } from './browser.ts';
import { PROXY_CREDENTIALS, startProxy } from './proxy.ts';

/** A timeout that only a hang exceeds. */
const WAIT = { timeout: 60_000 };
const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');
const MARKUP = '<img src="x" onerror="document.title = 1"><b>tea</b>';

const path = findBrowser();
let browser: Browser;
let cluster: ProcessCluster;
/** The leaders killed so far, and the term of the last one. */
const killed: number[] = [];
let killedTerm = 0;

test.before(async () => {
  if (path === null) return;
  // Long election timeouts keep a busy host from changing leaders during a test.
  const settings = { raft: { election: [1500, 3000] } };
  const starting = ProcessCluster.start({ nodes: 3, settings });
  [browser, cluster] = await Promise.all([openBrowser(path), starting]);
  await cluster.leader();
  await cluster.client().put(`orders/${MARKUP}`, { item: MARKUP });
});

test.after.always(async () => {
  await browser?.close();
  await cluster?.close();
});

const browserTest = testIf(path !== null, 'Chromium on the PATH or in RAFTMQ_CHROMIUM', {
  isSerial: true,
});

/** Opens the dashboard of a follower, and records the origins it contacts and its script errors. */
async function open(t: ExecutionContext, scheme: 'light' | 'dark' = 'light') {
  const { leader, term } = await cluster.leader(killedTerm);
  const own = cluster.ids.find((id) => id !== leader && !killed.includes(id)) as number;
  const { http, client } = cluster.address(own);
  const page = await browser.newPage({ colorScheme: scheme, reducedMotion: 'reduce' });
  t.teardown(() => page.close());
  const origins: string[] = [];
  const errors: string[] = [];
  page.on('request', (request) => origins.push(new URL(request.url()).origin));
  page.on('pageerror', ({ message }) => errors.push(message));
  await page.goto(await requestLink(client));
  await page.waitForSelector(`[data-node="${leader}"][data-role=leader]`, WAIT);
  const killLeader = async (): Promise<void> => {
    killed.push(leader);
    killedTerm = term;
    await cluster.kill(leader);
  };
  return { page, leader, killLeader, own, http, origins, errors };
}

browserTest('the dashboard renders user data as text and contacts only its own node', async (t) => {
  const { page, http, origins, errors } = await open(t);
  await page.fill('#prefix', 'orders/');
  await page.getByRole('button', { name: MARKUP }).click(WAIT);
  await page.waitForSelector('.selected pre', WAIT);
  t.is(await page.textContent('.selected h3'), `orders/${MARKUP}`);
  t.deepEqual(JSON.parse((await page.textContent('.selected pre')) ?? ''), { item: MARKUP });
  // When the selected key changes, its old value appears among the previous versions.
  await cluster.client().put(`orders/${MARKUP}`, 'paid');
  await page.locator('.selected li', { hasText: 'item' }).waitFor(WAIT);
  t.is(await page.textContent('.selected pre'), '"paid"');
  await cluster.client().put('orders/\u202e\u009b', '\u202e');
  await page.getByRole('button', { name: 'orders/\\u202e\\u009b' }).click(WAIT);
  await page.locator('.selected h3', { hasText: 'u202e' }).waitFor(WAIT);
  t.notRegex(`${await page.textContent('body')}`, /[\u202e\u009b]/);
  t.is(await page.locator('img').count(), 0);
  t.deepEqual([...new Set(origins)], [http]);
  t.deepEqual(errors, []);
});

browserTest('the dashboard says how to log in, and why a link or a login has ended', async (t) => {
  const root = temporaryDirectory(t);
  const keys = join(root, 'keys');
  createClusterKeys(keys);
  addClient(keys, 'alice', 'admin', { publicFile: null, outputDirectory: root });
  addClient(keys, 'private-reader', 'read', { publicFile: null, outputDirectory: root });
  const readerKey = join(root, 'private-reader.key_secret');
  const closed = await ProcessCluster.start({ nodes: 1, settings: { access: { keys } } });
  t.teardown(() => closed.close());
  const { http, client: endpoint } = closed.address(1);
  const options = { keys: join(root, 'alice.key_secret'), timeoutMs: WAIT.timeout };
  await using client = connect({ endpoints: [endpoint], ...options });
  await client.put('private-key', 'private-value');
  await client.queue('private-queue').publish(1);
  await using reader = connect({ endpoints: [endpoint], ...options, keys: readerKey });
  await t.throwsAsync(reader.put('key', 1), { code: 'UNAUTHORIZED' });
  const [page, other] = [await browser.newPage(), await browser.newPage()];
  t.teardown(() => Promise.all([page.close(), other.close()]));
  const checkVisitor = async (tab: Page, notice: RegExp): Promise<void> => {
    await tab.locator('#login', { hasText: notice }).waitFor(WAIT);
    await tab.getByText('Node 1 is the leader').waitFor(WAIT);
    await tab.locator('#items', { hasText: 'log in to see this' }).waitFor(WAIT);
    t.regex(await tab.innerText('#login'), notice);
    t.true((await tab.innerText('#login')).includes(`raftmq page --endpoints ${endpoint}`));
    t.notRegex(await tab.content(), /private-/);
  };
  await page.goto(http);
  await checkVisitor(page, /^\s*To see keys/);
  await page.evaluate(readFileSync(AXE, 'utf8'));
  t.deepEqual((await page.evaluate<AxeResults>('axe.run()')).violations, []);

  const link = await requestLink(client);
  await page.goto(link);
  for (const name of ['value', 'queue', 'reader']) {
    await page.getByText(`private-${name}`).first().waitFor(WAIT);
  }
  t.is(await page.innerText('#login'), '');
  await other.goto(link);
  await checkVisitor(other, /This login link was already used/);
  removeKey(keys, 'alice');
  await checkVisitor(page, /Your login has ended/);
});

browserTest('the dashboard shows the data of a node, and warns before its quota', async (t) => {
  const { client, address } = await startSingleNode(t, { quotaBytes: 100_000 });
  const page = await browser.newPage();
  t.teardown(() => page.close());
  await page.goto(`${address.http}`);
  await page.locator('.identity p', { hasText: /^data .+ of .+B$/ }).waitFor(WAIT);
  t.is(await page.locator('.node .warning').count(), 0);
  await client.put('key', 'x'.repeat(85_000));
  await page.waitForSelector('.node .warning', WAIT);
  t.regex(`${await page.textContent('.node .warning')}`, /db\.quotaBytes.*publishes end at/);
});

browserTest('the dashboard shows the queues while there are any, with names as text', async (t) => {
  const { page, errors } = await open(t);
  t.true(await page.isHidden('#queues'));
  const queue = cluster.client().queue(`${MARKUP}\u202e`);
  await Promise.all([queue.publish(1), queue.publish(2), queue.publish(3, { delayMs: 3_600_000 })]);
  await page.getByRole('cell', { name: '3 bytes' }).waitFor(WAIT);
  const cells = await page.locator('#queues tbody tr > *').allTextContents();
  t.deepEqual(cells.slice(0, 5), [`${MARKUP}\\u202e`, '2', '0', '1', '0']);
  t.is(await page.locator('img').count(), 0);
  await queue.delete();
  await page.waitForSelector('#queues', { ...WAIT, state: 'hidden' });
  t.deepEqual(errors, []);
});

browserTest(
  'the page of a queue shows its jobs and reasons as text, and safe commands',
  async (t) => {
    const { page, own, errors } = await open(t);
    const queue = cluster.client().queue(`it's.${MARKUP}`);
    const { id } = await queue.publish(MARKUP, { priority: 9 });
    await Promise.all(Array.from({ length: 30 }, (_, i) => queue.publish(i)));
    for await (const job of queue.jobs({ onError: () => {} })) {
      await queue.pause();
      await job.fail(new Error(MARKUP, { cause: 'refused\u202e' }));
      break;
    }
    await page.getByRole('link', { name: queue.name }).click(WAIT);
    await page.getByRole('link', { name: 'Next page' }).click(WAIT);
    await page.getByRole('link', { name: 'First page' }).waitFor(WAIT);
    t.deepEqual(await page.locator('#queue-page pre').allTextContents(), [
      '25',
      '26',
      '27',
      '28',
      '29',
    ]);
    await page.getByRole('link', { name: 'Dead 1' }).click(WAIT);
    await page.waitForSelector('.reason', WAIT);
    const cells = await page.locator('#queue-page tbody tr > *').allTextContents();
    t.deepEqual(cells.slice(0, 3), [`${id}`, '9', '1 of 5']);
    t.true((await page.textContent('.reason'))?.startsWith(`${MARKUP}\ncaused by: refused\\u202e`));
    t.is(await page.locator('img').count(), 0);
    const command = await page.textContent('#queue-page dd');
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' });
    t.is(
      words,
      `raftmq\nqueues\n${queue.name}\n--endpoints\n${cluster.address(own).client}\n--resume\n`,
    );
    await page.evaluate(readFileSync(AXE, 'utf8'));
    const { violations } = await page.evaluate<AxeResults>('axe.run()');
    t.deepEqual(
      violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`),
      [],
    );
    await queue.delete();
    await page.getByText('This queue does not exist').waitFor(WAIT);
    t.deepEqual(errors, []);
  },
);

browserTest('the dashboard shows limits, and progress and results as text', async (t) => {
  const { page, errors } = await open(t);
  const queue = cluster.client().queue('videos');
  const rateLimit = { count: 2, periodMs: 3_600_000 };
  await queue.configure({ rateLimit, maxRunning: 1, keepCompleted: { count: 5 } });
  for (const value of ['a', 'b', 'c']) await queue.publish(value);
  const text = `${MARKUP}\u202e`;
  const shown = JSON.stringify(text).replace('\u202e', '\\u202e');
  for await (const job of queue.jobs({ onError: () => {} })) {
    if (job.value === 'b') {
      await job.ack({ result: () => {} });
      break;
    }
    await job.progress(text);
    await page.getByText('at its limit of running jobs').waitFor(WAIT);
    await page.getByRole('link', { name: 'videos' }).click(WAIT);
    await page.getByRole('link', { name: 'Running 1' }).click(WAIT);
    t.is(await page.textContent('.output', WAIT), `Progress ${shown}`);
    await job.ack({ result: text });
  }
  await page.getByRole('link', { name: 'Completed 2' }).click(WAIT);
  await page.getByText('This queue keeps up to 5 completed jobs.').waitFor(WAIT);
  const [newest, oldest] = await page.locator('.output').allTextContents();
  t.regex(`${newest}`, /^Result not stored: .*function/);
  t.is(oldest, `Result ${shown}`);
  t.regex(
    String(await page.textContent('#queue-page')),
    /at its rate limit.*2 in 1h.*Took [\d.]+m?s/s,
  );
  t.is(await page.locator('img').count(), 0);
  await queue.delete();
  t.deepEqual(errors, []);
});

browserTest('the page of a queue shows keys, times and workers, and finds a job', async (t) => {
  const { page, http, errors } = await open(t);
  const client = cluster.client();
  const queue = client.queue('reports');
  const { id } = await queue.publish('first', { key: `${MARKUP}\u202e`, maxAttempts: 2 });
  await queue.publish('second', { key: `${id}`, repeat: { everyMs: 3 * 3_600_000 } });
  const { lease } = await client.grantLease(600_000);
  const { claim } = await client.request('queue.take', { queue: 'reports', lease, worker: MARKUP });
  const readRows = async (): Promise<readonly string[]> => {
    await page.waitForSelector('#queue-page tbody tr', WAIT);
    const rows = await page.locator('#queue-page tbody tr').allInnerTexts();
    return rows.map((row) => row.replace(/\s+/g, ' '));
  };
  const find = async (text: string): Promise<void> => {
    await page.getByRole('searchbox').fill(` ${text} `, WAIT);
    await page.keyboard.press('Enter');
    await page.waitForURL(({ searchParams }) => searchParams.get('job') === text, WAIT);
  };
  await page.goto(`${http}/?queue=reports&state=delayed`);
  t.regex(
    `${await readRows()}`,
    /Due .* \(in (?:3h|2h 59m)\) Published .* Key \d+, repeats every 3h "second"/,
  );
  t.regex(
    String(await page.textContent('#queue-page dl')),
    /do not repeat.*--purge --state delayed/s,
  );
  await page.getByRole('link', { name: 'Repeating 1' }).click(WAIT);
  await page.waitForURL(/state=repeating/, WAIT);
  t.regex(`${await readRows()}`, /^\d+ delayed .* "second"$/);
  await find(`${id}`);
  const [byId, byKey] = await readRows();
  t.regex(`${byId}`, /^\d+ running 0 1 of 2 Started .* Worker <img .* Key <img .*\\u202e "first"$/);
  t.regex(`${byKey}`, /^\d+ delayed .* "second"$/);
  t.is(await page.locator('img').count(), 0);
  await find('missing');
  await page.getByText('No job has this ID or key').waitFor(WAIT);

  const reason = 'x\n'.repeat(500);
  await client.request('queue.release', { queue: 'reports', claim, ids: [id], as: 'dead', reason });
  await page.getByRole('link', { name: 'Dead 1' }).click(WAIT);
  t.regex(`${await readRows()}`, / Failed .* Published /);
  const box = await page.locator('#queue-page tbody tr').boundingBox();
  t.true(Number(box?.height) < Number(page.viewportSize()?.height) / 2, `${box?.height} pixels`);
  await queue.delete();
  t.deepEqual(errors, []);
});

browserTest('the dashboard shows groups as text, and why jobs and letters wait', async (t) => {
  const { page, errors } = await open(t);
  const client = cluster.client();
  const [queue, target] = [client.queue('hooks'), client.queue('failed-hooks')];
  const group = `${MARKUP}&job=1\u202e`;
  await target.configure({ maxBytes: 1 });
  await queue.configure({ maxRunningPerGroup: 1, deadLetterQueue: target.name });
  const publishes = Array.from({ length: 28 }, (_, i) => queue.publish(i, { group }));
  const ids = (await Promise.all(publishes)).slice(0, 1).map(({ id }) => id);
  const { lease } = await client.grantLease(600_000);
  const { claim } = await client.request('queue.take', { queue: 'hooks', lease });
  await client.request('queue.release', { queue: 'hooks', claim, ids, as: 'dead' });
  await client.request('queue.take', { queue: 'hooks', lease });
  await queue.publish('other', { group: 'other' });
  await page.getByText('27 (26 held)').waitFor(WAIT);
  await page.getByText('1 unforwarded').waitFor(WAIT);
  await page.getByRole('link', { name: 'hooks', exact: true }).click(WAIT);
  await page.getByRole('link', { name: MARKUP }).first().click(WAIT);
  await page.getByText('Its ready jobs wait for 1 running job.').waitFor(WAIT);
  const readText = async (selector: string): Promise<string> =>
    `${(await page.locator(selector).allInnerTexts())[0]}`.replace(/\s+/g, ' ');
  t.regex(await readText('#queue-page tbody tr'), /^\d+ running .* Group <img .*\\u202e 1$/);
  t.regex(await readText('#queue-page tbody tr + tr'), /Held: waits for its group 2$/);
  t.regex(
    await readText('#queue-page'),
    /1 limit for each group 26 held .* queue is failed-hooks\. 1 unforwarded letter:/,
  );
  t.notRegex(await readText('#queue-page dl'), /--(?:purge|pause|retry-dead)(?! --group \$')/);
  t.is(await page.locator('img').count(), 0);
  await page.getByRole('link', { name: 'Next page' }).click(WAIT);
  await page.getByRole('link', { name: 'First page' }).waitFor(WAIT);
  t.deepEqual(await page.locator('#queue-page pre').allTextContents(), ['26', '27']);
  await page.getByRole('link', { name: 'Dead 1' }).last().click(WAIT);
  await page.waitForURL(/group=.*state=dead/, WAIT);
  await page.waitForSelector('#queue-page tbody tr', WAIT);
  t.regex(await readText('#queue-page tbody'), /^\d+ dead .* 0 the worker failed the job$/);
  await Promise.all([queue.delete(), target.delete()]);
  t.deepEqual(errors, []);
});

browserTest('the dashboard finds queues and groups by their names, in pages', async (t) => {
  const { page, errors } = await open(t);
  const client = cluster.client();
  const names = Array.from({ length: 120 }, (_, i) => `tenant-${`${i}`.padStart(3, '0')}`);
  const queue = client.queue('tenant-119');
  await Promise.all(names.map((name) => client.queue(name).configure({ maxAttempts: 2 })));
  await Promise.all([...names, MARKUP].map((group) => queue.publish(1, { group })));
  await queue.pause({ group: 'tenant-007' });
  const expectNames = async (expected: readonly string[]): Promise<void> => {
    const links = page.locator('#queue-page tbody th a');
    await links
      .first()
      .filter({ hasText: `${expected[0]}` })
      .waitFor(WAIT);
    t.deepEqual(await links.allTextContents(), [...expected]);
  };
  const find = async (text: string): Promise<void> => {
    const before = page.url();
    await page.getByRole('searchbox', { name: /name/ }).fill(text, WAIT);
    await page.keyboard.press('Enter');
    await page.waitForURL((url) => url.href !== before, WAIT);
  };
  const readAllPages = async (): Promise<void> => {
    await find(' tenant-0 ');
    await expectNames(names.slice(0, 50));
    await page.getByRole('link', { name: 'Next page' }).click(WAIT);
    await expectNames(names.slice(50, 100));
    t.is(await page.getByRole('link', { name: 'Next page' }).count(), 0);
    await page.getByRole('link', { name: 'First page' }).click(WAIT);
    await expectNames(names.slice(0, 50));
  };
  await readAllPages();
  await find('missing');
  await page.getByText('No queue has such a name').waitFor(WAIT);
  await find(queue.name);
  await page.getByRole('link', { name: queue.name }).click(WAIT);
  await page.getByRole('link', { name: 'Groups' }).click(WAIT);
  await expectNames([MARKUP, ...names.slice(0, 49)]);
  t.is(await page.locator('img').count(), 0);
  await page.evaluate(readFileSync(AXE, 'utf8'));
  t.deepEqual(
    (await page.evaluate<AxeResults>('axe.run()')).violations.map(({ id }) => id),
    [],
  );
  await readAllPages();
  await page.getByRole('row', { name: 'paused' }).getByRole('link').click(WAIT);
  await page.getByText('The group is paused.').waitFor(WAIT);
  t.regex(`${await page.textContent('#queue-page dl')}`, /--resume --group tenant-007/);
  await Promise.all(names.map((name) => client.queue(name).delete()));
  t.deepEqual(errors, []);
});

browserTest('a phone shows the whole election and every figure of a queue', async (t) => {
  const { page } = await open(t);
  await page.setViewportSize({ width: 390, height: 844 });
  const queue = cluster.client().queue('thumbnails-of-uploaded-photos');
  await queue.publish('photo');
  await page.waitForSelector('#queue-table td', WAIT);
  await page.waitForSelector('#diagram svg[viewBox^="0 0 3"]', WAIT);
  for (const part of await page.locator('#diagram text, #queue-table td').all()) {
    const { x = 0, width = 0 } = (await part.boundingBox()) ?? {};
    t.true(x >= 0 && x + width <= 390, `${await part.textContent()} is at ${x}`);
  }
  await queue.delete();
});

browserTest(
  'the dashboard logs in behind a proxy with a password and a path prefix without a trailing slash',
  async (t) => {
    const link = new URL(String((await cluster.client().request('page'))['link']));
    const origin = await startProxy(t, '/ops/raftmq', link.origin);
    const page = await browser.newPage({ httpCredentials: PROXY_CREDENTIALS });
    t.teardown(() => page.close());
    await page.goto(`${origin}/ops/raftmq${link.hash}`, { waitUntil: 'commit' });
    await page.waitForSelector('.keys button', WAIT);
    t.is(page.url(), `${origin}/ops/raftmq/`);
  },
);

browserTest(
  'the dashboard passes accessibility checks in light and dark mode, and works by keyboard',
  async (t) => {
    const queue = cluster.client().queue('emails');
    await queue.publish('job');
    for await (const job of queue.jobs()) {
      await job.fail('no such address');
      break;
    }
    for (const scheme of ['light', 'dark'] as const) {
      const { page } = await open(t, scheme);
      await page.waitForSelector('.keys button', WAIT);
      await page.waitForSelector('#queues .dead', WAIT);
      await page.evaluate(readFileSync(AXE, 'utf8'));
      const { violations, passes } = await page.evaluate<AxeResults>('axe.run()');
      t.deepEqual(
        violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`)),
        [],
      );
      t.true(passes.some(({ id }) => id === 'color-contrast'));
      if (scheme === 'light') await useKeyboard(t, page);
    }
  },
);

/**
 * Selects a key using only Tab and Enter, and checks that every section gets the focus on the way.
 */
async function useKeyboard(t: ExecutionContext, page: Page): Promise<void> {
  const reached: string[] = [];
  for (let i = 0; i < 100 && reached.at(-1) !== 'key'; i += 1) {
    await page.keyboard.press('Tab');
    const what = 'document.activeElement.dataset.do ?? document.activeElement.id';
    reached.push(await page.evaluate<string>(what));
  }
  for (const part of ['queue-table', 'span', 'timeline', 'election', 'diagram', 'prefix', 'key']) {
    t.true(reached.includes(part), `${part} is not among ${reached}`);
  }
  await page.keyboard.press('Enter');
  await page.waitForSelector('.selected pre', WAIT);
}

browserTest(
  'the dashboard shows the failure and the new election when the leader is killed',
  async (t) => {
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
  },
);

browserTest(
  'the dashboard warns and links to other nodes when its own node loses quorum or stops',
  async (t) => {
    const { page, own, killLeader } = await open(t);
    await killLeader();
    await page
      .getByText(`Node ${own}, which serves this dashboard, cannot reach a quorum`)
      .waitFor(WAIT);
    t.true((await page.locator('#notice a').count()) > 0);
    await cluster.kill(own);
    await page.getByText(`Lost connection to node ${own}`).waitFor(WAIT);
  },
);
