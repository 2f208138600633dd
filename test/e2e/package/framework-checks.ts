/** Runs the module of docs/embedded-nodes.md under frameworks that load it more than once. */
import { deepEqual, doesNotMatch, equal, ok, rejects } from 'node:assert/strict';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { eventually } from '../../support/wait.ts';
import { listChildren } from './process-checks.ts';
import type { Child, Project } from './project.ts';
import { findHolder, prepareRecipes, type Service, waitForServer } from './recipes.ts';
import { checkNoNodeIsLeft } from './tool-checks.ts';
import { checkJobsRanOnce, findRuns, post, Traffic } from './traffic.ts';

const ROUTES = ['invite', 'remind'];
/** A development server is too slow for the usual pace. */
const DEVELOPMENT_INTERVAL_MS = 200;
/** The handler prints the first of these, and each edit replaces it with the next. */
const VERBS = ['sent', 'mailed', 'posted'];

const ROUTE_FILE = `
import { emails } from '../../jobs.mjs';

export async function POST(request) {
  await emails.publish(new URL(request.url).searchParams.get('to'));
  return new Response(null, { status: 202 });
}
`;

/** Serves the same routes as Next.js does, and loads them as frameworks on Vite do. */
const VITE_CONFIG = `
const serveRoutes = (server) => async (request, response, next) => {
  try {
    const url = new URL(request.url, 'http://localhost');
    const { POST } = await server.ssrLoadModule('/app' + url.pathname + '/route.js');
    response.writeHead((await POST(new Request(url))).status).end();
  } catch (error) {
    next(error);
  }
};
const configureServer = (server) => void server.middlewares.use(serveRoutes(server));
export default { appType: 'custom', plugins: [{ name: 'routes', configureServer }] };
`;

type Application = Service & { readonly urls: readonly string[] };

async function prepareApplication(project: Project): Promise<Application> {
  const service = await prepareRecipes(project);
  for (const route of ROUTES) {
    const file = join(project.path, 'app', route, 'route.js');
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, ROUTE_FILE);
  }
  return { ...service, urls: ROUTES.map((route) => `${service.url}/${route}`) };
}

function runNext(project: Project, { env }: Service, command: string, ...flags: string[]): Child {
  const args = [command, ...flags, ...(command === 'build' ? [] : ['--hostname', '127.0.0.1'])];
  const options = { env: { ...env, NEXT_TELEMETRY_DISABLED: '1' }, hasOwnGroup: true };
  return project.spawn(join(project.path, 'node_modules/.bin/next'), args, options);
}

/** Builds an application while its previous release is serving, and then starts the new build. */
export async function checkNextBuild(project: Project): Promise<void> {
  const application = await prepareApplication(project);
  const { url, urls, env } = application;
  // Without a server, a process of the build runs the node. It must leave this job alone.
  await project.spawn(project.node, ['seed.mjs', 'waiting']).succeeded();
  deepEqual(findRuns(await runNext(project, application, 'build').succeeded()), []);
  await checkNoNodeIsLeft(project);

  const previous = project.spawn(project.node, ['server.mjs'], { env });
  await waitForServer(url);
  using duringBuild = new Traffic([url]);
  deepEqual(findRuns(await runNext(project, application, 'build').succeeded()), []);
  await duringBuild.finish();
  equal(await findHolder(project), previous.pid);
  await previous.stop();

  const server = runNext(project, application, 'start');
  for (const route of urls) await waitForServer(route);
  using traffic = new Traffic(urls);
  await traffic.flow(20);
  await traffic.finish();
  const addresses = ['waiting', ...duringBuild.accepted, ...traffic.accepted];
  await checkJobsRanOnce(addresses, () => findRuns(previous.output + server.output));
  await server.stop();
  await checkNoNodeIsLeft(project);
}

/** Runs the standalone output in place, and then that of each bundler from a copy outside the project. */
export async function checkNextStandalone(project: Project): Promise<void> {
  const application = await prepareApplication(project);
  const url = application.urls[0] as string;
  const config = join(project.path, 'next.config.mjs');
  writeFileSync(config, readFileSync(config, 'utf8').replace('{', "{ output: 'standalone',"));
  const [output, release] = [join(project.path, '.next/standalone'), `${project.path}-release`];
  const serve = (directory: string, DATA_DIR = application.env.DATA_DIR): Child =>
    project.spawn(project.node, [join(directory, 'server.js')], {
      env: { ...application.env, DATA_DIR, HOSTNAME: '127.0.0.1', NEXT_TELEMETRY_DISABLED: '1' },
    });
  await runNext(project, application, 'build').succeeded();

  const withoutData = serve(output, '');
  const isRefused = (): Promise<boolean> =>
    post(url).then(() => /set DATA_DIR/.test(withoutData.output));
  await eventually(isRefused, 'the server started without DATA_DIR');
  await rejects(withoutData.succeeded(), /exited with 1\n/);

  const first = serve(output);
  await waitForServer(url);
  await project.raftmq('put kept yes --data .raftmq', /ok/);
  const [nodePid] = listChildren(first.pid);
  ok(nodePid, 'the server runs no node');
  process.kill(nodePid, 'SIGKILL');
  await rejects(first.succeeded(), /exited with 1\n/);

  for (const bundler of ['webpack', 'turbopack']) {
    await project.spawn(project.node, ['seed.mjs', bundler]).succeeded();
    await runNext(project, application, 'build', `--${bundler}`).succeeded();
    cpSync(output, release, { recursive: true, verbatimSymlinks: true });
    const next = serve(release);
    await waitForServer(url);
    await project.raftmq('get kept --data .raftmq', /yes/);
    await checkJobsRanOnce([bundler], () => findRuns(next.output));
    await next.stop();
    await checkNoNodeIsLeft(project);
    rmSync(release, { recursive: true });
  }
}

/** Edits the handler twice. Once the new one has run a job, no older one may run a later job. */
async function checkReloads(
  project: Project,
  server: Child,
  urls: readonly string[],
): Promise<void> {
  const file = join(project.path, 'jobs.mjs');
  const source = readFileSync(file, 'utf8');
  for (const url of urls) await waitForServer(url);
  using traffic = new Traffic(urls, DEVELOPMENT_INTERVAL_MS);
  const listRuns = (): readonly string[] => VERBS.flatMap((verb) => findRuns(server.output, verb));
  await traffic.flow(4);
  for (const verb of VERBS.slice(1)) {
    writeFileSync(file, source.replace('sent to', `${verb} to`));
    await eventually(() => findRuns(server.output, verb).length > 0, 'the edit had no effect');
    using later = new Traffic(urls, DEVELOPMENT_INTERVAL_MS);
    await later.flow(12);
    await later.finish();
    await checkJobsRanOnce(later.accepted, listRuns);
    const newRuns = findRuns(server.output, verb);
    const stale = later.accepted.filter((address) => !newRuns.includes(address));
    equal(stale.length, 0, `an old handler ran the jobs ${stale}`);
  }
  await traffic.finish();
  await checkJobsRanOnce(traffic.accepted, listRuns);
  doesNotMatch(server.output, /error/i);
  await server.stop();
  await checkNoNodeIsLeft(project);
}

export async function checkViteReloads(project: Project): Promise<void> {
  const { urls, env } = await prepareApplication(project);
  writeFileSync(join(project.path, 'vite.config.js'), VITE_CONFIG);
  // Unless CI is set, Vite exits when its standard input ends.
  const options = { env: { ...env, CI: 'true' } };
  const args = ['--host', '127.0.0.1', '--port', env.PORT, '--strictPort'];
  const server = project.spawn(join(project.path, 'node_modules/.bin/vite'), args, options);
  await checkReloads(project, server, urls);
}

export async function checkNextReloads(project: Project): Promise<void> {
  const application = await prepareApplication(project);
  await checkReloads(project, runNext(project, application, 'dev'), application.urls);
}
