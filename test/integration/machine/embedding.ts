import { freePorts } from '../../../lib/util/free-ports.ts';
import { createLogger, type LogFields } from '../../../lib/util/logger.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const PATIENT = { timeoutMs: 60_000 };

/** Returns an address whose three ports are reserved. */
export async function freeAddress(): Promise<string> {
  const [port] = await freePorts(3);
  return `127.0.0.1:${port}`;
}

/** Returns the options of a cluster in this process, and the events that its nodes log. */
export async function planCluster(t: Parameters<typeof temporaryDirectory>[0], size = 1) {
  const members: Record<number, string> = {};
  for (let id = 1; id <= size; id += 1) members[id] = await freeAddress();
  const events: (LogFields & { event: string })[] = [];
  const logger = createLogger((_, event, fields) => events.push({ event, ...fields }));
  const settings = { 'raft.heartbeat': 20, 'raft.election': [200, 400] };
  const common = { data: temporaryDirectory(t), logger, settings };
  const find = (name: string) => events.find(({ event }) => event === name);
  return { common, members, events, find, options: (id = 1) => ({ ...common, id, members }) };
}
