/** Uses the `raftmq` command, as a script would. */
import { once } from 'node:events';
import { type Driver, requireSuccess } from './driver.ts';
import { createTxn } from './library-driver.ts';
import { openPipe, type Pipe, runOnce } from './processes.ts';
import { MARK_PATTERN } from './values.ts';

const json = JSON.stringify;

function createArgv(main: string, endpoint: string) {
  const flags = ['--endpoints', endpoint];
  return (name: string, ...args: string[]) => [process.execPath, main, name, ...flags, ...args];
}

function readRev(output: string): number {
  const { swapped, rev } = JSON.parse(output);
  requireSuccess(swapped, 'a cas');
  return rev;
}

/** Starts a process for each operation. */
export function useCommands(main: string, endpoint: string): Driver {
  const argv = createArgv(main, endpoint);
  const run = (name: string, ...args: string[]): Promise<string> => runOnce(argv(name, ...args));
  return {
    put: (key, value) => run('put', key, json(value)),
    get: (key) => run('get', key),
    cas: async (key, rev, value) =>
      readRev(await run('cas', '--json', key, rev ? `rev:${rev}` : 'absent', json(value))),
    increment: (key) => run('increment', key),
    list: (prefix) => run('prefix', prefix),
    lock: (name) => run('lock', name, '--', 'true'),
    publish: (queue, value) => run('publish', queue, json(value)),
    deleteQueue: (queue) => run(json({ op: 'queue.delete', queue })),
  };
}

/** Writes a line for each operation to a command that keeps running. */
export function usePipes(main: string, endpoint: string): Driver {
  const argv = createArgv(main, endpoint);
  const client = openPipe(argv('client', '--json'));
  const ask = async (line: string): Promise<string> => {
    const reply = await client.ask(line);
    requireSuccess(/^\{"id":\d+,"ok":true/.test(reply), reply.slice(0, 200));
    return reply;
  };
  let writer: Pipe | undefined;
  const openWriter = (command: string, name: string): Pipe =>
    (writer ??= openPipe(argv(command, name)));
  const close = async (reader?: Pipe): Promise<void> => {
    await Promise.all([reader?.close(), writer?.close()]);
    writer = undefined;
  };
  return {
    put: (key, value) => ask(`put ${key} ${json(value)}`),
    get: (key) => ask(`get ${key}`),
    delete: (key) => ask(`delete ${key}`),
    putWithTtl: (key, value, seconds) => ask(json({ op: 'put', key, value, ttl: seconds * 1000 })),
    cas: async (key, rev, value) =>
      readRev(await ask(`cas ${key} ${rev ? `rev:${rev}` : 'absent'} ${json(value)}`)),
    async txn(...args) {
      const reply = await ask(json({ op: 'txn', ...createTxn(...args) }));
      requireSuccess(JSON.parse(reply).succeeded, 'a txn');
    },
    increment: (key) => ask(`increment ${key}`),
    list: (prefix) => ask(`prefix ${prefix}`),
    async watch(prefix, onValue) {
      const { at } = JSON.parse(await ask(`get ${prefix}`));
      return openPipe(argv('watch', prefix, '--json', '--since', `${at}`), onValue).close;
    },
    publish: (queue, value) => openWriter('publish', queue).ask(json(value)),
    async work(queue, concurrency, onValue) {
      const handler = ['grep', '-aoE', MARK_PATTERN];
      const flags = ['--concurrency', `${concurrency}`, '--', ...handler];
      const worker = openPipe(argv('work', queue, ...flags), onValue);
      return () => close(worker);
    },
    deleteQueue: (queue) => close().then(() => ask(json({ op: 'queue.delete', queue }))),
    send: (channel, value) => openWriter('send', channel).write(json(value)),
    async subscribe(channel, onValue) {
      const subscriber = openPipe(argv('subscribe', channel, '--json'), onValue);
      await once(subscriber.stderr, 'data');
      return () => close(subscriber);
    },
  };
}
