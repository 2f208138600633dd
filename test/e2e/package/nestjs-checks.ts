/** Builds and runs the NestJS example of the installed package. */
import { deepEqual, doesNotMatch, equal, match } from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import type { Child, Project } from './project.ts';
import { checkNoNodeIsLeft } from './tool-checks.ts';
import { post } from './traffic.ts';

/** Sends one email, and stops the service while its job is running. */
async function sendAndStop(service: Child, url: string, to: string): Promise<void> {
  const health = await eventually(() => fetch(`${url}/health`));
  deepEqual([health.status, await health.json()], [200, { raftmq: 'ready' }]);
  equal((await post(`${url}/emails`)).status, 400);
  equal((await post(`${url}/emails?to=${to}`)).status, 202);
  await service.printed(new RegExp(`sending to ${to}`));
  await service.stop();
  match(service.output, new RegExp(`sent to ${to}`));
  doesNotMatch(service.output, /error|warn/i);
}

/** Lets one import die between two others of its owner, and stops the service while two queues have running jobs. */
async function importAndStop(service: Child, url: string): Promise<void> {
  await eventually(() => fetch(`${url}/health`));
  equal((await post(`${url}/imports?file=a.csv`)).status, 400);
  for (const file of ['a.csv', 'b.exe', 'c.csv'])
    equal((await post(`${url}/imports?file=${file}&owner=edsger`)).status, 202);
  await service.printed(/importing c\.csv/);
  await service.printed(/sending to edsger/);
  await service.stop();
  match(
    service.output,
    /imported a\.csv.*attempt 1 for b\.exe.*attempt 2 for b\.exe.*imported c\.csv/s,
  );
  match(service.output, /gave up on import \d+: .*b\.exe is not a CSV file.*sent to edsger/s);
  doesNotMatch(service.output, /ERROR|WARN/);
}

/** `source` is a project that has installed the package. */
export async function checkNestExample(
  project: Project,
  source: Project,
  tarball: string,
): Promise<void> {
  cpSync(join(source.packagePath, 'examples/nestjs'), project.path, { recursive: true });
  await project.install(tarball);
  await project.spawn('npm', ['run', '--prefix', project.path, 'build']).succeeded();
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const start = (): Child =>
    project.spawn(project.node, ['dist/main.js'], { env: { PORT: `${port}`, NO_COLOR: '1' } });
  await sendAndStop(start(), url, 'ada');
  const restarted = start();
  await sendAndStop(restarted, url, 'grace');
  doesNotMatch(restarted.output, /ada/, 'the job of the first run was not acknowledged');
  await importAndStop(start(), url);
  await checkNoNodeIsLeft(project);
}
