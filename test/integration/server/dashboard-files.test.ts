import test, { type ExecutionContext } from 'ava';
import { DASHBOARD_ROUTES } from '../../../lib/server/http/dashboard/assets.ts';
import { openHttp } from '../../../lib/server/http/server.ts';
import { SILENT } from '../../../lib/util/logger.ts';

async function startServer(t: ExecutionContext): Promise<string> {
  const { address, close } = await openHttp('http://127.0.0.1:0', DASHBOARD_ROUTES, SILENT);
  t.teardown(close);
  return address;
}

test('each file of the dashboard has its type and the security headers', async (t) => {
  const address = await startServer(t);
  for (const [path, type] of [
    ['/', /^text\/html/],
    ['/lib/page/main.js', /^text\/javascript/],
    ['/lib/page/page.css', /^text\/css/],
    ['/lib/page/icon.svg', /^image\/svg/],
  ] as const) {
    const response = await fetch(address + path);
    t.is(response.status, 200);
    t.regex(response.headers.get('content-type') ?? '', type);
    t.regex(response.headers.get('content-security-policy') ?? '', /^default-src 'none'/);
    t.is(response.headers.get('x-content-type-options'), 'nosniff');
    t.notRegex(await response.text(), /^import /m);
    const headers = { 'if-none-match': response.headers.get('etag') ?? '' };
    t.is((await fetch(address + path, { headers })).status, 304);
  }
  t.is((await fetch(`${address}/lib/page/model.js`)).status, 404);
});

test('a request for an invalid range gets the whole file of the dashboard', async (t) => {
  const response = await fetch(await startServer(t), { headers: { range: 'bytes=5-2' } });
  t.regex(await response.text(), /^<!doctype html>/);
});
