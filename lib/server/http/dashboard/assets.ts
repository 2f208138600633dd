import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { type RouteHandler, type Routes, sendJson } from '../server.ts';
import type { DashboardServer } from './server.ts';

// Each path is a literal, so that file tracers such as `@vercel/nft` find the file. tsc does not copy
// static files, so they are read from the source folder.
const MAIN_MODULE = new URL('../../../dashboard/main.js', import.meta.url);
const PAGE = new URL('../../../../../lib/dashboard/index.html', import.meta.url);
const STYLES = new URL('../../../../../lib/dashboard/page.css', import.meta.url);
const ICON = new URL('../../../../../lib/dashboard/icon.svg', import.meta.url);

/**
 * The URL prefix of the files in lib/dashboard. Routes are a public interface, so the prefix
 * differs from the folder's name.
 */
const DASHBOARD_URL = '/lib/page/';
/**
 * The URL prefix of lit-html. Browsers cannot resolve package names, so imports are rewritten to
 * it.
 */
const LIT_URL = '/lib/lit-html/';
/** Matches a static import or re-export of a path. */
const IMPORT_PATTERN = /\b(?:from|import)\s*['"]([./][^'"]+\.js)['"]/g;

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
};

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

type Asset = { readonly type: string; readonly etag: string; readonly body: Buffer };

/** The assets by URL path, loaded on the first request. */
let assets: ReadonlyMap<string, Asset> | null = null;

const serveAsset: RouteHandler = (request, response) => {
  try {
    assets ??= loadAssets();
  } catch (error) {
    // An incomplete installation must not stop the node. The reply omits paths because it is
    // public.
    const { code = 'unknown error' } = error as NodeJS.ErrnoException;
    const message = `The dashboard files cannot be loaded (${code}). Reinstall raftmq.\n`;
    return void response.writeHead(500, SECURITY_HEADERS).end(message);
  }
  const file = assets.get((request.url ?? '').split('?')[0] as string);
  if (!file) return void response.writeHead(404, SECURITY_HEADERS).end('File not found.\n');
  const headers = { ...SECURITY_HEADERS, 'content-type': file.type, etag: file.etag };
  if (request.headers['if-none-match'] === file.etag) {
    return void response.writeHead(304, headers).end();
  }
  response.writeHead(200, { ...headers, 'content-length': file.body.length }).end(file.body);
};

/** The routes that are available while the node is starting, before it has live data. */
export const DASHBOARD_ROUTES: Routes = {
  '/': serveAsset,
  '/lib/': serveAsset,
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

/**
 * Loads the static files and every module that the entry point imports. No other file is ever
 * served.
 */
function loadAssets(): ReadonlyMap<string, Asset> {
  const addScript = (html: string): string =>
    html.replace('</title>', `</title>\n<script>${ADD_TRAILING_SLASH}</script>`);
  const loaded = new Map([
    ['/', loadAsset(PAGE, addScript)],
    [`${DASHBOARD_URL}page.css`, loadAsset(STYLES)],
    [`${DASHBOARD_URL}icon.svg`, loadAsset(ICON)],
  ]);
  const queue = [`${DASHBOARD_URL}main.js`];
  for (const path of queue) {
    if (loaded.has(path)) continue;
    const asset = loadAsset(locateModule(path), (text) => rewriteLitImports(text, path));
    loaded.set(path, asset);
    for (const [, specifier = ''] of asset.body.toString().matchAll(IMPORT_PATTERN)) {
      queue.push(new URL(specifier, `http://node${path}`).pathname);
    }
  }
  return loaded;
}

/** Maps the URL path of a module to its file. */
function locateModule(path: string): URL {
  if (path.startsWith(LIT_URL)) {
    // The build for Node.js also runs in browsers, and it is the one that file tracers copy.
    return new URL(path.slice(LIT_URL.length), import.meta.resolve('lit-html'));
  }
  return new URL(posix.relative(DASHBOARD_URL, path), MAIN_MODULE);
}

/** Points the imports of the module at `path` to relative URLs, which work under any prefix. */
function rewriteLitImports(text: string, path: string): string {
  const folder = posix.relative(posix.dirname(path), LIT_URL);
  return text.replace(/'lit-html(?=['/])(\/?)/g, (_, slash) => {
    return `'./${folder}/${slash ? '' : 'lit-html.js'}`;
  });
}

function loadAsset(url: URL, transform = (text: string): string => text): Asset {
  const body = Buffer.from(transform(readFileSync(url, 'utf8')));
  const type = CONTENT_TYPES[url.pathname.split('.').at(-1) ?? ''] ?? 'application/octet-stream';
  return { type, etag: `"${createHash('sha256').update(body).digest('base64url')}"`, body };
}
