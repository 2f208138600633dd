import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type RouteHandler, type Routes, sendJson } from '../server.ts';
import type { DashboardServer } from './server.ts';

// Each path is a literal, so that file tracers such as `@vercel/nft` find the file. The build writes
// the bundle, and the other files are read from the source folder.
const BUNDLE = new URL('../../../../dashboard/main.js', import.meta.url);
const PAGE = new URL('../../../../../lib/dashboard/index.html', import.meta.url);
const STYLES = new URL('../../../../../lib/dashboard/page.css', import.meta.url);
const ICON = new URL('../../../../../lib/dashboard/icon.svg', import.meta.url);

/**
 * A script that is inserted into the page. Behind a proxy, the page may be opened as
 * /raftmq instead of /raftmq/, where its relative URLs would point outside the prefix. Only the
 * browser knows that path, so the server cannot redirect.
 */
const ADD_TRAILING_SLASH =
  "if (!location.pathname.endsWith('/')) { const url = new URL(location.href); url.pathname += '/'; location.replace(url); }";
const INLINE_SCRIPT_HASH = createHash('sha256').update(ADD_TRAILING_SLASH).digest('base64');

/**
 * Security headers. The dashboard may contact only its own origin, and never executes user data.
 */
const SECURITY_HEADERS = {
  'content-security-policy': `default-src 'none'; script-src 'self' 'sha256-${INLINE_SCRIPT_HASH}'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'`,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  // Browsers revalidate each file with its ETag.
  'cache-control': 'no-cache',
};

/**
 * Returns the handler for one file, which it reads on the first request. `sirv` is not used, because it
 * ends the process if a file is gone or a request has an invalid range.
 */
function serveFile(
  url: URL,
  type: string,
  transform = (text: string): string => text,
): RouteHandler {
  let [body, etag] = ['', ''];
  return (request, response) => {
    try {
      body ||= transform(readFileSync(url, 'utf8'));
    } catch (error) {
      // An incomplete installation must not stop the node. The reply is public, so it omits paths.
      const { code = 'unknown error' } = error as NodeJS.ErrnoException;
      const message = `The dashboard files cannot be loaded (${code}). Reinstall raftmq.\n`;
      return void response.writeHead(500, SECURITY_HEADERS).end(message);
    }
    etag ||= `"${createHash('sha256').update(body).digest('base64url')}"`;
    const status = request.headers['if-none-match'] === etag ? 304 : 200;
    response.writeHead(status, { ...SECURITY_HEADERS, 'content-type': type, etag }).end(body);
  };
}

/** The routes that are available while the node is starting, before it has live data. */
export const DASHBOARD_ROUTES: Routes = {
  '/': serveFile(PAGE, 'text/html; charset=utf-8', addInlineScript),
  '/lib/page/main.js': serveFile(BUNDLE, 'text/javascript; charset=utf-8'),
  '/lib/page/page.css': serveFile(STYLES, 'text/css; charset=utf-8'),
  '/lib/page/icon.svg': serveFile(ICON, 'image/svg+xml'),
  '/live': (_, response) => sendJson(response, 503, { error: 'this node is starting' }),
  'POST /session': (_, response) =>
    sendJson(response, 503, { error: 'this node is starting; open the link again in a moment' }),
};

/**
 * Creates the routes for live data. The dashboard server is imported on the first request, because
 * most nodes never serve a dashboard.
 */
export function createLazyDashboard(...args: ConstructorParameters<typeof DashboardServer>) {
  let server: Promise<DashboardServer> | null = null;
  const handler: RouteHandler = (request, response) => {
    server ??= import('./server.ts').then(({ DashboardServer }) => new DashboardServer(...args));
    server
      .then((loaded) => loaded.handle(request, response))
      // The import can fail if, for example, the package was replaced while the node is running.
      // The reply is public, so it omits the message, which may have paths or data.
      .catch(({ code = 'unknown error' }: NodeJS.ErrnoException) =>
        sendJson(response, 503, { error: `cannot load the dashboard (${code}); restart the node` }),
      );
  };
  return {
    routes: { '/live': handler, 'POST /session': handler, 'POST /look': handler } satisfies Routes,
    close: async () => (await server?.catch(() => null))?.close(),
  };
}

function addInlineScript(html: string): string {
  return html.replace('</title>', `</title>\n<script>${ADD_TRAILING_SLASH}</script>`);
}
