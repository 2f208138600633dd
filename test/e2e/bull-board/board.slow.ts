import { createBullBoard } from '@bull-board/api';
import { ExpressAdapter } from '@bull-board/express';
import test, { type ExecutionContext } from 'ava';
import express from 'express';
import { RaftmqAdapter } from '../../../lib/bull-board/index.ts';
import { listen } from '../../integration/gateway/fixture.ts';
import { collect, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';
import { findBrowser, openBrowser } from '../dashboard/browser.ts';
import { readBlocks } from '../package/manual-checks.ts';

const HOUR_MS = 3_600_000;
const MARKUP = '<img id=injected src=x onerror=document.title=1>';
const CHROMIUM = findBrowser();
const browserTest = testIf(CHROMIUM !== null, 'Chromium', { isSerial: true });

/** Serves a board that checks each reply against Bull Board's own schemas. */
async function startBoard(t: ExecutionContext, settings?: Record<string, unknown>) {
  const client = (await startInProcessCluster(t, 1, undefined, settings)).client();
  const queue = client.queue('emails');
  const serverAdapter = new ExpressAdapter();
  const queues = [
    new RaftmqAdapter(queue),
    new RaftmqAdapter(queue, {
      prefix: 'view-',
      readOnlyMode: true,
      search: { fields: async () => ['id'], search: async ({ value }) => ({ jobIds: [value] }) },
    }),
  ];
  createBullBoard({ queues, serverAdapter, options: { validateResponses: true } });
  const origin = `http://127.0.0.1:${await listen(t, express().use(serverAdapter.getRouter()))}`;
  const call = async (method: string, path: string, json?: object) => {
    const headers = { 'Content-Type': 'application/json' };
    const reply = await fetch(`${origin}/api/${path}`, {
      method,
      headers,
      body: JSON.stringify(json),
    });
    return { ...JSON.parse((await reply.text()) || '{}'), http: reply.status };
  };
  const change = (method: string, path: string, json?: object) =>
    call(method, `queues/emails/${path}`, json);
  const list = async (query: string) => {
    const reply = await call('GET', `queues?activeQueue=emails&${query}`);
    t.is(reply.http, 200, JSON.stringify(reply));
    return reply.queues[0];
  };
  const listData = async (query: string) =>
    (await list(query)).jobs.map((job: { data: unknown }) => job.data);
  /** Takes the next job, and leaves it running. */
  const take = async () => {
    for await (const job of queue.jobs({ onError: () => {} })) {
      t.teardown(() => job.ack().catch(() => {}));
      return job;
    }
    throw new Error('the stream has ended');
  };
  return { queue, origin, serverAdapter, call, change, list, listData, take };
}

test.serial(
  'the board pages through jobs, and retries, promotes and cleans them all',
  async (t) => {
    const { queue, change, list, listData } = await startBoard(t);
    await queue.configure({ keepCompleted: { count: 1000 } });
    await Promise.all(range(250).map((n) => queue.publish(n, { delayMs: HOUR_MS })));
    await change('PUT', 'promote');
    t.deepEqual(await listData('status=waiting&page=2&jobsPerPage=3'), [3, 4, 5]);
    const worker = queue.work((job) => (Number(job.value) < 120 ? job.fail() : 2n ** 60n), {
      onError: () => {},
      concurrency: 50,
    });
    await queue.idle();
    await worker.close();
    t.deepEqual(await listData('status=failed&page=2&jobsPerPage=2'), [117, 116]);
    t.like(await list('status=completed'), {
      counts: { completed: 130, failed: 120, waiting: 0 },
      jobs: [{ data: 249, returnValue: { $uint64: '1152921504606846976' }, isFailed: false }],
    });
    t.deepEqual(await listData('status=latest&jobsPerPage=1'), [249, 119]);
    t.deepEqual(await listData('status=prioritized'), []);
    t.like(await change('PUT', 'retry/failed'), { retried: 120, skipped: 0 });
    t.regex((await change('PUT', 'retry/completed')).message, /^raftmq does not support/);
    await queue.publish('hourly', { key: 'hourly', repeat: { everyMs: HOUR_MS } });
    for (const status of ['unknown', 'completed', 'delayed'])
      await change('PUT', `clean/${status}`);
    t.like(await queue.info(), { ready: 120, completed: 0, delayed: 1 });
    await change('PUT', 'empty');
    t.like(await queue.info(), { ready: 0, delayed: 1 });
  },
);

test.serial('a control that cannot work says why, and changes nothing', async (t) => {
  const { queue, call, change, take } = await startBoard(t);
  const { id: dead } = await queue.publish('old', { key: 'k' });
  await (await take()).fail('failed');
  const { id } = await queue.publish('new', { key: 'k', delayMs: HOUR_MS });
  await queue.publish('running');
  const running = await take();
  await queue.pause();
  const before = await queue.info();
  for (const [method, path, body, pattern] of [
    ['PATCH', `${id}/update-data`, { jobData: 1 }, /does not support editing/],
    ['PATCH', `${id}/delay`, { runAt: Date.now() + 2 * HOUR_MS }, /does not support resched/],
    ['PATCH', `${id}/priority`, { priority: 1 }, /does not support changing/],
    ['PUT', 'rate-limit/release', {}, /does not support ending/],
    ['PUT', 'clean/active', {}, /does not support cleaning/],
    ['POST', 'add', { data: 1, options: { lifo: true } }, /does not support the job option lifo/],
    ['POST', 'add', { data: 1, options: { priority: 10 } }, /priority/],
    ['POST', 'add', { data: 1, options: { jobId: 'k' } }, /no job was added/],
    ['PUT', 'rate-limit', { max: 2 ** 50, duration: 1 }, /rateLimit/],
    ['PUT', 'concurrency', { concurrency: 2 ** 50 }, /maxRunning/],
    ['PUT', `${dead}/retry`, {}, /a later job has its key/],
    ['PUT', `${dead}/promote`, {}, /not delayed/],
    ['PUT', `${running.id}/clean`, {}, /JOB_IS_ACTIVE/],
    ['PUT', 'obliterate', {}, /has active jobs/],
    ['PUT', 'job-schedulers/k/remove', {}, /SCHEDULER_NOT_FOUND/],
    ...['x', '0', '9'.repeat(20)].map((it) => ['PUT', `${it}/clean`, {}, /JOB_NOT_FOUND/] as const),
  ] as const) {
    const reply = await change(method, path, body);
    t.true(reply.http >= 400 && reply.http < 500, path);
    t.regex(JSON.stringify(reply), pattern);
  }
  t.is((await call('PUT', `queues/view-emails/${id}/clean`)).http, 405);
  t.deepEqual(await queue.info(), before);
  await change('PUT', 'obliterate', { force: true });
  t.like(await queue.info(), { delayed: 0, dead: 0 });
  await eventually(() => running.signal.aborted);
  t.throws(() => new RaftmqAdapter('emails' as never), { message: /client\.queue\(name\)/ });
});

test.serial('a duplicate of what the board shows has the types of the original', async (t) => {
  const { queue, change, listData } = await startBoard(t);
  const value = { at: new Date(5), id: 2n ** 60n + 1n, bytes: Buffer.of(1), $ref: [Number.NaN] };
  await queue.publish(value);
  const [data] = await listData('status=waiting');
  const { job } = await change('POST', 'add', { name: '', data, options: {} });
  t.deepEqual((await queue.get(Number(job.id)))?.value, value);
  const refused = await change('POST', 'add', {
    name: '',
    data: { a: { $bytes: 1 } },
    options: {},
  });
  t.like(refused, { http: 400 });
  t.regex(refused.message, /data\.a: \$bytes must be/);
});

test.serial('the board edits, runs and removes a schedule, which keeps its value', async (t) => {
  const { queue, call, change, list, take } = await startBoard(t);
  const [key, value] = ['sales/daily', { since: new Date(0) }];
  const path = `job-schedulers/${encodeURIComponent(key)}`;
  const { id } = await queue.publish(value, { key, priority: 3, repeat: { everyMs: HOUR_MS } });
  t.like(await list('status=delayed'), { jobSchedulerCount: 1 });
  t.like(await call('GET', 'job-schedulers'), { schedulers: [{ id: key, every: HOUR_MS }] });
  t.like(await change('PUT', `${id}/clean`), { http: 400, jobSchedulerId: key });
  t.regex((await change('PATCH', path, { every: 5, limit: 1 })).message, /does not support/);
  t.regex((await change('PATCH', path, { pattern: 'often' })).message, /cron/);
  const repeat = { cron: '0 0 29 2 *', timeZone: 'Asia/Tokyo' };
  await change('PATCH', path, { pattern: repeat.cron, tz: repeat.timeZone });
  await queue.configure({ maxAttempts: 7 });
  t.like(await queue.get({ key }), { value, priority: 3, repeat, maxAttempts: 7 });
  await queue.configure({ keepCompleted: { count: 1 } });
  for (const [status, settle] of [
    ['completed', 'ack'],
    ['failed', 'fail'],
  ] as const) {
    t.like(await change('PUT', `${id}/promote`), { http: 204 });
    await (await take())[settle]();
    const [run] = (await list(`status=${status}`)).jobs;
    t.like(await change('PUT', `${run.id}/clean`), { http: 204 }, 'a past run is no schedule');
  }
  const { job } = await change('PUT', `${path}/run`);
  t.like(await queue.get(Number(job.id)), { value, state: 'ready' });
  await change('PUT', `${path}/remove`);
  t.like(await list('status=delayed'), { jobSchedulerCount: 0, counts: { delayed: 0 } });
});

test.serial('the board creates a schedule, and replaces one that has the same ID', async (t) => {
  const { queue, call, change } = await startBoard(t);
  const key = 'sales/daily';
  const create = (repeat: object, data?: unknown) =>
    change('POST', 'job-schedulers', { id: key, name: 'report', data, repeat });
  const repeat = { cron: '0 0 29 2 *', timeZone: 'Asia/Tokyo' };
  t.like(await create({ pattern: repeat.cron, tz: repeat.timeZone }, { to: 'ada' }), { http: 204 });
  const first = await queue.get({ key });
  t.like(first, { value: { to: 'ada' }, repeat, state: 'delayed' });
  t.like(await call('GET', 'job-schedulers'), {
    schedulers: [{ id: key, name: key, pattern: repeat.cron, tz: repeat.timeZone }],
  });
  for (const [data, value] of [
    [null, null],
    [undefined, {}],
  ]) {
    t.like(await create({ every: HOUR_MS, limit: null, endDate: null }, data), { http: 204 });
    const job = await queue.get({ key });
    t.deepEqual([job?.id, job?.value, job?.repeat], [first?.id, value, { everyMs: HOUR_MS }]);
  }
  t.like(await queue.info(), { repeating: 1, delayed: 1 });
});

test.serial('a schedule that cannot be created says why, and changes nothing', async (t) => {
  const { queue, call, change, take } = await startBoard(t);
  await queue.publish('running', { key: 'running' });
  await take();
  await queue.publish('plain', { key: 'plain' });
  await queue.publish('tick', { key: 'grouped', group: 'g', repeat: { everyMs: HOUR_MS } });
  const readJobs = () =>
    Promise.all(['running', 'plain', 'grouped', 'new'].map((key) => queue.get({ key })));
  const before = await readJobs();
  const hourly = { every: HOUR_MS };
  for (const [id, repeat, http, pattern] of [
    ['plain', hourly, 409, /no scheduler was created, because job \d+ has the key "plain"/],
    ['running', hourly, 409, /no scheduler was created/],
    ['new', { pattern: 'often' }, 400, /cron.*often/],
    ['new', { pattern: '0 0 30 2 *' }, 400, /cron/],
    ['new', { pattern: '0 6 * * *', tz: 'Europe/Atlantis' }, 400, /Europe\/Atlantis/],
    ['new', { ...hourly, limit: 3 }, 400, /does not support an end date or a number of runs/],
    ['new', { ...hourly, endDate: Date.now() + HOUR_MS }, 400, /does not support an end date/],
  ] as const) {
    const reply = await change('POST', 'job-schedulers', { id, name: '', data: 1, repeat });
    t.is(reply.http, http, JSON.stringify(reply));
    t.regex(reply.message, pattern);
  }
  const body = { id: 'new', name: '', data: 1, repeat: hourly };
  t.is((await call('POST', 'queues/view-emails/job-schedulers', body)).http, 405);
  t.deepEqual(await readJobs(), before);
  await change('POST', 'job-schedulers', {
    ...body,
    id: 'grouped',
    repeat: { every: 2 * HOUR_MS },
  });
  t.like(await queue.get({ key: 'grouped' }), { group: 'g', repeat: { everyMs: 2 * HOUR_MS } });
});

test.serial(
  "the board reports no workers, and shows the jobs that a user's search finds",
  async (t) => {
    const { queue, call, change } = await startBoard(t);
    t.like(await call('GET', 'queues/has-workers'), { http: 200, hasWorkers: { emails: null } });
    t.deepEqual(await call('GET', 'queues/job-names'), { http: 200, jobNames: {} });
    const { id } = await queue.publish('found');
    const search = `search?field=id&value=${id}`;
    t.like(await change('GET', search), { http: 404 });
    t.like(await call('GET', `queues/view-emails/${search}`), {
      results: [{ job: { data: 'found' }, status: 'waiting' }],
    });
  },
);

test.serial('"Retry all" gets past letters that cannot be retried, and counts them', async (t) => {
  const { queue, change } = await startBoard(t);
  const worker = queue.work((job) => job.fail(), { concurrency: 50, onError: () => {} });
  await Promise.all(range(10).map((n) => queue.publish(n)));
  for (const _ of range(2)) {
    await Promise.all(range(120).map((n) => queue.publish(n, { key: `page/${n}` })));
    await queue.idle();
  }
  await worker.close();
  const reply = await change('PUT', 'retry/failed');
  t.is(reply.http, 409);
  t.regex(reply.message, /^retried 130 jobs, and left 120 failed/);
  t.like(await queue.info(), { ready: 130, dead: 120 });
});

test.serial(
  '"Retry all" ends if a letter is removed after the board has counted them',
  async (t) => {
    const { queue, change } = await startBoard(t);
    const worker = queue.work((job) => job.fail(), { concurrency: 50, onError: () => {} });
    const { id } = await queue.publish('removed');
    await Promise.all(range(150).map((n) => queue.publish(n)));
    await queue.idle();
    await worker.close();
    const retryDead = queue.retryDead.bind(queue);
    queue.retryDead = () => queue.remove([id]).then(() => retryDead());
    t.like(await change('PUT', 'retry/failed'), { retried: 150, skipped: 1 });
    t.like(await queue.info(), { ready: 150, dead: 0 });
  },
);

test.serial(
  '"Retry all" retries each letter once and in order, even if it fails again',
  async (t) => {
    const { queue, change, listData } = await startBoard(t);
    const runs: unknown[] = [];
    queue.work((job) => runs.push(job.value) && job.fail(), {
      concurrency: 500,
      onError: () => {},
    });
    const values = range(1250);
    await Promise.all(values.map((n) => queue.publish(n, n % 100 === 0 ? { group: 'g' } : {})));
    await queue.idle();
    runs.length = 0;
    t.like(await change('PUT', 'retry/failed'), { retried: 1250, skipped: 0 });
    await queue.idle();
    t.deepEqual(
      runs.map(Number).sort((a, b) => a - b),
      values,
    );
    const isGrouped = (n: unknown): boolean => Number(n) % 100 === 0;
    t.deepEqual(runs.filter(isGrouped), values.filter(isGrouped));
    t.is((await listData('status=failed&jobsPerPage=3')).length, 3);
  },
);

test.serial(
  '"Promote all", "Empty" and "Clean all" reach every page, also of held jobs',
  async (t) => {
    const { queue, change } = await startBoard(t);
    const publish = () =>
      Promise.all(
        range(1200).map((n) => queue.publish(n, { delayMs: HOUR_MS, group: `g${n % 7}` })),
      );
    await publish();
    await change('PUT', 'promote');
    t.like(await queue.info(), { ready: 1200, held: 1193, delayed: 0 });
    await publish();
    await change('PUT', 'empty');
    t.like(await queue.info(), { ready: 0, held: 0, delayed: 1200 });
    await change('PUT', 'clean/delayed');
    t.like(await queue.info(), { ready: 0, delayed: 0 });
  },
);

test.serial(
  '"Obliterate" removes all jobs and ends the pause, but keeps the settings',
  async (t) => {
    const { queue, change, take } = await startBoard(t);
    const settings = await queue.configure({
      maxAttempts: 1,
      rateLimit: { count: 50, periodMs: 1000 },
      keepCompleted: { count: 5 },
      deadLetterQueue: 'failed',
    });
    for (const n of range(4)) await queue.publish(n, { group: 'g', key: `k${n}` });
    await (await take()).ack();
    await (await take()).fail();
    const running = await take();
    await queue.publish('hourly', { key: 'hourly', repeat: { everyMs: HOUR_MS } });
    await change('PUT', 'pause');
    t.like(await change('PUT', 'obliterate', { force: true }), { http: 200 });
    // A removed job counts as running until its handler has stopped.
    await eventually(() => running.signal.aborted);
    await running.ack().catch(() => {});
    await untilCounts(queue, { running: 0 });
    const counts = { ready: 0, running: 0, delayed: 0, dead: 0, completed: 0, bytes: 0 };
    t.like(await queue.info(), { ...settings, ...counts, paused: false });
    await queue.publish('next', { group: 'g', key: 'k2' });
    t.is((await take()).value, 'next');
  },
);

test.serial('failed jobs start with the newest failure', async (t) => {
  const { queue, listData, take } = await startBoard(t);
  for (const value of ['first', 'second', 'third']) await queue.publish(value);
  const first = await take();
  for (const job of [await take(), await take(), first]) await job.fail();
  t.deepEqual(await listData('status=failed'), ['first', 'third', 'second']);
  t.deepEqual(await listData('status=failed&page=2&jobsPerPage=2'), ['second']);
});

test.serial('the board shows a group and a held job, and a copy stays in the group', async (t) => {
  const { queue, change, list } = await startBoard(t);
  for (const key of ['a', 'b']) await queue.publish(key, { key, group: 'g' });
  const { jobs } = await list('status=waiting');
  t.like(jobs, [
    { name: 'a', groupId: 'g' },
    { name: 'b (held: waits for a turn in its group)', groupId: 'g' },
  ]);
  const options = { ...jobs[1].opts, jobId: 'copy' };
  t.like(await change('POST', 'add', { data: 'copy', options }), { job: { groupId: 'g' } });
  const foreign = { data: 1, options: { telemetry: { metadata: 'trace-7' } } };
  t.regex((await change('POST', 'add', foreign)).message, /group:tenant-7/);
  await queue.publish('tick', { key: 'hourly', group: 'g', repeat: { everyMs: HOUR_MS } });
  await change('PUT', 'job-schedulers/hourly/run');
  await change('PATCH', 'job-schedulers/hourly', { every: 2 * HOUR_MS });
  t.like(await queue.get({ key: 'hourly' }), { group: 'g', repeat: { everyMs: 2 * HOUR_MS } });
  for (const group of ['g', { id: 7 }, { id: 'g', maxSize: 1 }])
    t.regex(
      (await change('POST', 'add', { data: 1, options: { group } })).message,
      /only its name/,
    );
  const members = await collect(queue.list({ group: 'g' }));
  t.deepEqual(
    members.map(({ value }) => value),
    ['a', 'b', 'copy', 'tick', 'tick'],
  );
});

async function openBoard(t: ExecutionContext, origin: string) {
  const browser = await openBrowser(CHROMIUM as string);
  t.teardown(() => browser.close());
  const page = await browser.newPage({ reducedMotion: 'reduce', locale: 'en-US' });
  page.setDefaultTimeout(60_000);
  // The board would load fonts from another host.
  await page.route(
    (url) => url.origin !== origin,
    (route) => route.abort(),
  );
  const errors: string[] = [];
  page.on('pageerror', ({ message }) => errors.push(message));
  page.on('response', (reply) => reply.status() >= 500 && errors.push(reply.url()));
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  const submit = (name: string) =>
    page.locator('[role$=dialog]').getByRole('button', { name, exact: true }).click();
  const act = async (name: string, confirmation = 'Confirm') => {
    await page.locator('[class^=jobActions]').getByRole('button', { name, exact: true }).click();
    await submit(confirmation);
  };
  const see = async (text: string) => {
    await page.getByText(text).first().waitFor();
    t.is(await page.locator('#injected').count(), 0);
  };
  const openTab = (status: string) => page.goto(`${origin}/queue/emails?status=${status}`);
  const choose = async (name: string) => {
    await page.locator('main [aria-haspopup=menu]').last().click();
    await page.getByRole('menuitem', { name, exact: true }).click();
  };
  await page.goto(`${origin}/queue/emails`);
  return { page, errors, click, submit, act, see, openTab, choose };
}

browserTest(
  'a browser shows results and reasons as text, and changes jobs and limits',
  async (t) => {
    const { queue, origin, take } = await startBoard(t);
    await queue.configure({ keepCompleted: { count: 10 } });
    for (const to of ['ada', 'grace', 'edsger'])
      await queue.publish({ to }, { key: `welcome/${to}` });
    await (await take()).ack({ result: `sent ${MARKUP}` });
    await (await take()).fail(new Error(`bounced ${MARKUP}`));
    await (await take()).progress(42);
    const { id } = await queue.publish({ to: 'barbara' }, { delayMs: HOUR_MS, group: 'b' });
    const { page, errors, click, submit, act, see, openTab, choose } = await openBoard(t, origin);
    await see('42%');
    await openTab('completed');
    await see(`sent ${MARKUP}`);
    await openTab('failed');
    await see(`bounced ${MARKUP}`);
    t.notRegex(String(await page.textContent('main')), /days/);
    await act('Retry');
    await untilCounts(queue, { ready: 1, dead: 0 });

    await choose('Set concurrency');
    await page.getByRole('spinbutton').fill('4');
    await click('Save');
    await eventually(async () => (await queue.info()).maxRunning === 4);
    // A dialog that closes starts a timer, which would also close the next one.
    await page.reload();
    await choose('Set rate limit');
    await page.getByLabel('Max jobs').fill('1');
    await page.getByLabel('Duration (ms)').fill(`${HOUR_MS}`);
    await click('Save');
    await eventually(async () => (await queue.info()).rateLimit !== undefined);
    t.like(await queue.info(), { maxRunning: 4, rateLimit: { count: 1, periodMs: HOUR_MS } });
    await take();

    await page.goto(`${origin}/queue/emails/${id}`);
    await see('Will run at');
    await act('Duplicate', 'Duplicate');
    await untilCounts(queue, { delayed: 2 });
    t.like(await queue.info({ group: 'b' }), { delayed: 2 });
    await page.reload();
    await act('Update Data', 'Update');
    await see('raftmq does not support editing the data of a job');
    await act('Promote');
    await untilCounts(queue, { ready: 1, delayed: 1 });
    await openTab('delayed');
    await see('rate limited');
    await act('Clean', 'Clean');
    await untilCounts(queue, { delayed: 0 });
    await choose('Pause');
    await click('Confirm');
    await eventually(async () => (await queue.info()).paused);
    t.like(await queue.info(), { ready: 1, delayed: 0 });
    await queue.publish('sales', { key: 'report', repeat: { everyMs: HOUR_MS } });
    await page.getByRole('link', { name: 'Schedulers' }).first().click();
    await see('every 1h');
    await page.locator('header li button').first().click();
    await see('raftmq does not support Redis details');
    await click('Close');
    await page.getByRole('button', { name: 'Run now' }).first().click();
    await click('Confirm');
    await untilCounts(queue, { ready: 2 });
    await page.reload();
    await click('Create scheduler');
    await page.getByLabel('Scheduler Id').fill('leap');
    await page.getByRole('textbox', { name: 'Cron pattern' }).fill('0 0 29 2 *');
    await submit('Create scheduler');
    await untilCounts(queue, { repeating: 2 });
    t.like(await queue.get({ key: 'leap' }), { repeat: { cron: '0 0 29 2 *' } });
    for (const n of range(2)) await queue.publish(n, { group: MARKUP });
    await openTab('waiting');
    await see(`group: ${MARKUP}`);
    await see('held: waits for a turn in its group');
    t.deepEqual(errors, []);
  },
);

browserTest(
  'with the error handler of the manual, every other button works or says why',
  async (t) => {
    const { queue, origin, serverAdapter, take } = await startBoard(t);
    const blocks = readBlocks('docs/integrations.md');
    const recipe = blocks.find(({ code }) => code.includes('RaftmqAdapter'))?.code ?? '';
    const statement = `${/^serverAdapter\.setErrorHandler.*/m.exec(recipe)?.[0]}`;
    new Function('serverAdapter', statement)(serverAdapter);
    for (const n of range(2)) await queue.publish(n);
    for (const _ of range(2)) await (await take()).fail();
    const { id } = await queue.publish('later', { delayMs: HOUR_MS });
    const { page, errors, click, see, openTab, choose } = await openBoard(t, origin);
    /** Submits the dialog that `opening` opens, waits for its effect, and reloads the page. */
    const confirm = async (opening: Promise<unknown>, effect: () => Promise<unknown>) => {
      await opening;
      const buttons = page.locator('[role$=dialog] button');
      await buttons
        .filter({ hasText: /^(?:Confirm|Save|Add|Clean|Empty|Remove|Obliterate)/ })
        .last()
        .click();
      await effect();
      t.is(await page.getByText('Internal server error').count(), 0);
      await page.reload();
    };
    const counts = (expected: Parameters<typeof untilCounts>[1]) => () =>
      untilCounts(queue, expected);
    await page.locator('[class^=searchRow] input').fill(`${id}`);
    await page.keyboard.press('Enter');
    await page.waitForURL(new RegExp(`/emails/${id}`));
    await page.getByRole('tab', { name: 'Logs' }).click();
    await see('raftmq does not support job logs');
    await confirm(click('Reschedule'), () => see('raftmq does not support rescheduling a job'));
    await openTab('failed');
    await confirm(click('Retry all'), counts({ ready: 2, dead: 0 }));
    await openTab('delayed');
    await confirm(click('Promote all'), counts({ ready: 3, delayed: 0 }));
    await confirm(choose('Empty'), counts({ ready: 0 }));
    await confirm(choose('Add job'), counts({ ready: 1 }));
    await queue.publish('later', { delayMs: HOUR_MS });
    await confirm(click('Clean all'), counts({ ready: 1, delayed: 0 }));

    await queue.publish('sales', { key: 'report', repeat: { cron: '0 0 29 2 *' } });
    await page.goto(`${origin}/job-schedulers`);
    await click('Edit schedule');
    await confirm(page.getByRole('textbox', { name: 'Cron pattern' }).fill('0 6 29 2 *'), () =>
      eventually(async () => (await queue.get({ key: 'report' }))?.repeat?.cron === '0 6 29 2 *'),
    );
    await confirm(click('Remove scheduler'), counts({ delayed: 0 }));
    await page.goto(origin);
    await click('Board actions');
    await confirm(page.getByRole('menuitem', { name: 'Pause all' }).click(), () =>
      eventually(async () => (await queue.info()).paused),
    );
    await openTab('waiting');
    await confirm(choose('Obliterate'), counts({ ready: 0 }));
    t.deepEqual(errors, []);
  },
);
