/** Runs several processes on one data directory, under requests and jobs. */
import { doesNotMatch, equal, match, notEqual, ok } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../support/wait.ts';
import type { Child, Project } from './project.ts';
import { findHolder, prepareRecipes, waitForServer } from './recipes.ts';
import { checkNoNodeIsLeft } from './tool-checks.ts';
import { checkJobsRan, checkJobsRanOnce, findRuns, post, Traffic } from './traffic.ts';

/** These keep PM2 from asking its makers for the latest version. */
const PM2_OFFLINE = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true' };

export async function checkPm2(project: Project): Promise<void> {
  const { url, env } = await prepareRecipes(project);
  const home = join(project.path, '.pm2');
  const options = { env: { ...env, ...PM2_OFFLINE, PM2_HOME: home } };
  const pm2 = (...args: string[]): Promise<string> =>
    project.spawn(join(project.path, 'node_modules/.bin/pm2'), args, options).succeeded();
  const readLogs = (): string =>
    readdirSync(join(home, 'logs'))
      .map((name) => readFileSync(join(home, 'logs', name), 'utf8'))
      .join('');
  try {
    await pm2('start', 'ecosystem.config.cjs');
    await waitForServer(url);
    using traffic = new Traffic([url]);
    for (let reloads = 0; reloads < 2; reloads++) {
      const holder = await findHolder(project);
      await traffic.flow();
      await pm2('reload', 'mailer');
      notEqual(await findHolder(project), holder);
    }
    await traffic.flow();
    await traffic.finish();
    await checkJobsRanOnce(traffic.accepted, () => findRuns(readLogs()));
  } finally {
    await pm2('kill');
  }
  await checkNoNodeIsLeft(project);
  doesNotMatch(readLogs(), /error/i);
  doesNotMatch(readFileSync(join(home, 'pm2.log'), 'utf8'), /SIGKILL|exited with code \[[^0]/);
}

export function listChildren(parent: number): readonly number[] {
  const table = String(execFileSync('ps', ['-A', '-o', 'pid=,ppid=']));
  const rows = table.split('\n').map((row) => row.trim().split(/ +/).map(Number));
  return rows.filter(([, ppid]) => ppid === parent).map(([pid]) => pid as number);
}

/** Kills a worker, and returns the period in which the primary may have given it a request. */
async function killWorker(primary: Child, pid: number): Promise<readonly [number, number]> {
  const killedAt = performance.now();
  process.kill(pid, 'SIGKILL');
  await eventually(() => !listChildren(primary.pid).includes(pid), `${pid} did not exit`);
  return [killedAt, performance.now()];
}

export async function checkNodeCluster(project: Project): Promise<void> {
  const { url, env } = await prepareRecipes(project);
  const primary = project.spawn(project.node, ['primary.mjs'], { env });
  try {
    await waitForServer(url);
    using traffic = new Traffic([url]);
    await traffic.flow();
    const firstHolder = await findHolder(project);
    process.kill(primary.pid, 'SIGHUP');
    await primary.printed(/reloaded/);
    await traffic.flow();
    await checkJobsRanOnce([...traffic.accepted], () => findRuns(primary.output));

    const holder = await findHolder(project);
    notEqual(holder, firstHolder);
    const sharer = listChildren(primary.pid).find((pid) => pid !== holder) as number;
    const kills = [await killWorker(primary, sharer)];
    await traffic.flow();
    equal(await findHolder(project), holder);
    kills.push(await killWorker(primary, holder));
    await eventually(async () => (await findHolder(project)) !== holder, 'no process took over');
    await traffic.flow();
    // A surviving worker replies to every request, so only a broken connection can be excused.
    await traffic.finish(
      ({ status, startedAt, endedAt }) =>
        status === null && kills.some(([from, to]) => startedAt <= to && endedAt >= from),
    );
    await checkJobsRan(traffic.accepted, () => findRuns(primary.output));
  } finally {
    await primary.stop();
  }
  await checkNoNodeIsLeft(project);
  doesNotMatch(primary.output, /error/i);
}

export async function checkScripts(project: Project): Promise<void> {
  const { url, env } = await prepareRecipes(project);
  const run = async (...args: string[]): Promise<void> => {
    const script = project.spawn(project.node, args);
    await script.succeeded();
    equal(script.output, '');
  };
  await run('seed.mjs', 'before');
  const service = project.spawn(project.node, ['server.mjs'], { env });
  try {
    await waitForServer(url);
    using traffic = new Traffic([url]);
    await traffic.flow();
    await run('invite.mjs', 'connected');
    await run('seed.mjs', 'shared');
    await traffic.flow();
    await traffic.finish();
    equal(await findHolder(project), service.pid);
    const addresses = ['before', 'connected', 'shared', ...traffic.accepted];
    await checkJobsRanOnce(addresses, () => findRuns(service.output));
  } finally {
    await service.stop();
  }
  await service.succeeded();
  await checkNoNodeIsLeft(project);
}

/** Presses Ctrl-C during a request and a job, and returns the jobs that were accepted. */
async function interrupt(service: Child, url: string): Promise<readonly string[]> {
  await service.printed(/is listening/);
  // A job takes 500 ms, so some are still waiting at the end.
  using traffic = new Traffic([`${url}/emails`]);
  await traffic.flow(5);
  await traffic.finish();
  // The first reply is a refusal, which shows that the other request holds the lock.
  const reports = [post(`${url}/report`), post(`${url}/report`)];
  equal((await Promise.race(reports)).status, 409);
  // A terminal sends the signal to every process of the group.
  process.kill(-service.pid, 'SIGINT');
  equal((await Promise.all(reports)).filter(({ status }) => status === 200).length, 1);
  await service.ended();
  equal(service.output.match(/has stopped/g)?.length, 1, service.output);
  doesNotMatch(service.output, /error|attempt 2/i);
  equal(findRuns(service.output, 'sending').length, findRuns(service.output).length);
  return traffic.accepted;
}

/** npm and `node --watch` forward the signal, so the service gets it twice. */
export async function checkCtrlC(project: Project): Promise<void> {
  const { url, env } = await prepareRecipes(project);
  const [manifest, program] = [join(project.path, 'package.json'), 'service.mjs'];
  copyFileSync(join(project.packagePath, 'examples', program), join(project.path, program));
  const scripts = { start: `node ${program}` };
  writeFileSync(
    manifest,
    JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), scripts }),
  );
  const services: Child[] = [];
  const start = (file: string, ...args: string[]): Child => {
    services.push(project.spawn(file, args, { env, hasOwnGroup: true }));
    return services.at(-1) as Child;
  };
  const accepted = [
    ...(await interrupt(start('npm', 'start', '--prefix', project.path), url)),
    ...(await interrupt(start(project.node, '--watch', program), url)),
  ];
  await checkNoNodeIsLeft(project);
  const last = start(project.node, program);
  await last.printed(/is listening/);
  await checkJobsRanOnce(accepted, () => services.flatMap(({ output }) => findRuns(output)));
  await last.stop();
  match(last.output, /has stopped/);
  ok(!last.output.includes('attempt 2'), last.output);
}
