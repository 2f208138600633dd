import { deepEqual, equal, match, ok } from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../support/wait.ts';
import { openBrowser } from '../dashboard/browser.ts';
import type { Cluster } from './cluster.ts';

async function get(url: string): Promise<string> {
  const response = await fetch(url);
  equal(response.status, 200, `${url} answered ${response.status}`);
  return await response.text();
}

export async function checkMonitoring({ first, project }: Cluster): Promise<void> {
  match(await eventually(() => get(`${first.http}/health`)), /"healthy": ?true/);
  match(await get(`${first.http}/status`), /"role"/);
  equal(await get(`${first.http}/livez`), 'ok');
  equal(await eventually(() => get(`${first.http}/readyz`)), 'ok');
  await checkMetrics(first.http);
  for (const file of ['alerts.yaml', 'dashboard.json']) {
    match(readFileSync(join(project.packagePath, 'monitoring', file), 'utf8'), /raftmq_/);
  }
}

export async function checkMetrics(http: string): Promise<void> {
  match(await get(`${http}/metrics`), /^# TYPE raftmq_\w+ counter$/m);
}

/** Fetches the page and everything that it references, directly or through imports. */
export async function checkDashboardFiles(http: string): Promise<void> {
  const references = /(?:src=|href=|\bfrom\s*|\bimport\s*\(?)['"]([\w./-]+\.(?:js|css|svg))['"]/g;
  const urls = new Set([`${http}/`]);
  for (const url of urls) {
    for (const [, path = ''] of (await get(url)).matchAll(references)) {
      urls.add(new URL(path, url).href);
    }
  }
  for (const path of ['page/main.js', 'page/page.css', 'page/icon.svg']) {
    ok(urls.has(`${http}/lib/${path}`), `the page does not load /lib/${path}`);
  }
}

/** Opens the link that `raftmq page` prints, and waits until the page shows the leader and a key. */
export async function checkDashboardLink(cluster: Cluster, chromium: string | null): Promise<void> {
  await cluster.request('put dashboard/key 1 --json', /"ok":true/);
  const [link = ''] = /http:\S+/.exec(await cluster.request('page', /http:\S+#/)) ?? [];
  if (chromium === null) return match(await get(link), /<title>raftmq/);
  const browser = await openBrowser(chromium);
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const errors: string[] = [];
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('response', (response) => {
      if (response.status() >= 404) errors.push(`${response.url()} answered ${response.status()}`);
    });
    await page.goto(link);
    await page.waitForSelector('[data-role=leader]');
    await page.fill('#prefix', 'dashboard/');
    await page.getByRole('button', { name: 'dashboard/key' }).waitFor();
    deepEqual(errors, []);
  } finally {
    await browser.close();
  }
}
