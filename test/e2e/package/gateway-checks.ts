/** Uses the HTTP gateway of the installed package, as docs/http-gateway.md describes it. */
import { equal, match, ok, rejects } from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HttpCaller } from '../../support/http-caller.ts';
import type { Cluster } from './cluster.ts';
import { readBlocks } from './manual-checks.ts';
import { Project } from './project.ts';
import { Terminal } from './terminal.ts';

const PAGE = 'docs/http-gateway.md';

/** Runs `task` with a gateway, and a token whose name is also its prefix and its queue. */
async function withGateway(
  { project, configFlag }: Cluster,
  name: string,
  task: (caller: HttpCaller) => Promise<void>,
): Promise<void> {
  const flag = '--tokens tokens.json';
  const token = await project.raftmq(
    `tokens add ${name} ${flag} --allow read:${name} manage:${name}`,
    /^\S+\n$/,
  );
  const gateway = project.start(`gateway --listen 127.0.0.1:0 ${flag} ${configFlag}`);
  await gateway.printed(/connected to the cluster/);
  const port = Number(/listening on http:\S+?:(\d+)/.exec(gateway.output)?.[1]);
  await task(new HttpCaller(port, token.trim()));
  await gateway.stop();
  await gateway.succeeded();
}

export function checkGatewayCommands(cluster: Cluster): Promise<void> {
  return withGateway(cluster, 'absent', async (caller) => {
    equal((await caller.ok('get', { key: 'absent' })).found, false);
  });
}

export function checkHttpWorker(cluster: Cluster, python: string, file: string): Promise<void> {
  return withGateway(cluster, 'http', async (caller) => {
    const args = [file, `http://127.0.0.1:${caller.port}`, 'http'];
    const worker = cluster.project.spawn(python, args, {
      env: { TOKEN: caller.token, no_proxy: '*' },
    });
    await caller.ok('queues/http/jobs', { to: 'ada' });
    await worker.printed(/sending to ada/);
    await worker.stop();
    await worker.succeeded();
  });
}

/** The generator needs the compiler API of TypeScript 5, so it gets a project of its own. */
const GENERATOR = ['openapi-typescript', 'openapi-fetch', 'typescript@5', '@types/node@26'];

/** Compiles the page's worker with types that are generated from the description, and runs it. */
export function checkGeneratedWorker(cluster: Cluster): Promise<void> {
  return withGateway(cluster, 'generated', async (caller) => {
    const project = new Project(`${cluster.project.path}-openapi`);
    const save = (name: string, text: string) => writeFileSync(join(project.path, name), text);
    const run = (tool: string, args: string) =>
      project.spawn(join(project.path, 'node_modules/.bin', tool), args.split(' ')).succeeded();
    const compile = (source: string) => {
      save('worker.ts', source);
      return run('tsc', '--strict --skipLibCheck --module nodenext --target es2022 worker.ts');
    };
    await project.install(...GENERATOR);
    save('openapi.json', (await caller.call('openapi.json')).text);
    await run('openapi-typescript', 'openapi.json -o raftmq.d.ts');
    const code = readBlocks(PAGE).find(({ language }) => language === 'ts')?.code ?? '';
    await rejects(compile(code.replaceAll('attempt', 'tries')), /'tries' does not exist/);
    await compile(code.replace(':7500', `:${caller.port}`).replace("'emails'", "'generated'"));
    await caller.ok('queue.publish', { queue: 'generated', values: ['a', 'b'] });
    const worker = project.spawn(project.node, ['worker.js'], { env: { TOKEN: caller.token } });
    equal(await worker.succeeded(), 'attempt 1: a\nattempt 1: b\n');
    equal((await caller.ok('queue.info', { queue: 'generated' })).acknowledged, 2);
  });
}

/** Types each `sh` block, and waits for the lines of the `text` block that follows it. */
export async function checkGatewayPage(project: Project): Promise<void> {
  await using terminal = new Terminal(project.path);
  for (const { language, code } of readBlocks(PAGE)) {
    if (language === 'sh') await terminal.type(code);
    if (language === 'text') await terminal.expect(code.trim().replaceAll('… ', '…').split('\n'));
  }
}

/** Runs the page's code for each framework. The program must end by itself, with a stream open. */
export async function checkGatewayInFrameworks(project: Project): Promise<void> {
  const [create, express, fastify] = ['createHttpHandler', 'app.use', 'app.addHook'].map((text) =>
    readBlocks(PAGE).find(({ code }) => code.includes(text)),
  );
  ok(create && express && fastify);
  const token = await project.raftmq('tokens add app --tokens tokens.json --allow write:a', /\S/);
  const listenWithExpress = `app.use(framework.json());
    const server = app.listen(0, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));`;
  for (const [name, path, mount, listen] of [
    ['express', '/raftmq', express.code, listenWithExpress],
    [
      'fastify',
      '',
      fastify.code,
      "await app.listen({ host: '127.0.0.1', port: 0 }); const { server } = app;",
    ],
  ]) {
    const program = `import framework from '${name}';
      import { startNode } from 'raftmq/node';
      const [app, node] = [framework(), await startNode({ data: 'gateway-${name}' })];
      const { client } = node;
      await node.ready;
      ${create.code}${mount}
      app.get('${path}/v1/own', (_, reply) => void reply.send('own route'));
      ${listen}
      const headers = { Authorization: 'Bearer ${token.trim()}', 'Content-Type': 'application/json' };
      const base = 'http://127.0.0.1:' + server.address().port + '${path}';
      const call = (route, body) => fetch(base + route, { method: body ? 'POST' : 'GET', body, headers });
      const watch = await call('/v1/watch?prefix=a');
      await call('/v1/put', '{"key":"a","value":9007199254740993}');
      const responses = [await fetch(base + '/v1/own'), await call('/v1/get', '{"key":"a"}'), watch];
      await gateway.close();
      for (const response of responses) console.log(await response.text());
      await new Promise((resolve) => server.close(resolve));
      await node.stop();`;
    writeFileSync(join(project.path, 'gateway.js'), program);
    const output = await project.spawn(project.node, ['gateway.js']).succeeded();
    match(output, /^own route\n\{"ok":true,"found":true,"value":9007199254740993,.*SHUTTING_DOWN/s);
  }
}
