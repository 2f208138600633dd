import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { io } from 'socket.io-client';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { eventually } from '../../support/wait.ts';
import { readBlocks } from '../package/manual-checks.ts';
import { createProject } from './project.ts';

test('two processes of the Socket.IO example share their events, and stop on a signal', async (t) => {
  const program = join(createProject(t, ['socket.io']), 'chat.mjs');
  const prelude = 'process.chdir(import.meta.dirname); process.env.PORT = process.argv[2];';
  writeFileSync(program, `${prelude}\n${readBlocks('docs/integrations.md')[0]?.code}`);
  const ports = await freePorts(2);
  const servers = ports.map((port) => startProcess(t, process.execPath, [program, `${port}`]));
  const sockets = ports.map((port) => io(`http://127.0.0.1:${port}`, { reconnectionDelay: 100 }));
  t.teardown(() => sockets.map((socket) => socket.close()));
  const heard = new Set<string>();
  sockets[1]?.on('say', (text) => heard.add(text));
  await eventually(
    () => sockets[0]?.emit('say', 'hello') && heard.has('hello'),
    'no event arrived',
  );
  for (const server of servers) {
    server.signal('SIGTERM');
    t.like(await server.finish(), { code: 0 });
  }
});
