import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { Violation } from '../../../../lib/sim/violation.ts';
import type { ClientRoute } from '../../../../lib/transport/network.ts';
import { ReplyQueues } from '../../../../lib/transport/reply-queues.ts';
import { REPLY_MESSAGES_MAX } from '../../../../lib/transport/sockets.ts';
import { SILENT } from '../../../../lib/util/logger.ts';

/** The manual's budget for unread replies. */
const TOTAL_BYTES = 192 << 20;
const HEALTHY: ClientRoute = { route: Buffer.from('healthy'), envelope: [] };
/** Every reply is a view of this buffer, so the scenarios need little memory. */
const BYTES = Buffer.alloc(1 << 20);

export type StallScenario = {
  readonly clients: number;
  /** The size and the number of the results that each client asks for. */
  readonly bytes: number;
  readonly count: number;
};

export const STALL_SCENARIOS: readonly StallScenario[] = [
  { clients: 400, bytes: 1_000_000, count: 16 },
  { clients: 1000, bytes: 500_000, count: 1 },
  { clients: 400, bytes: 40_000, count: 40 },
];

/** A ROUTER socket on which only `HEALTHY` reads. It keeps the other frames, as ZeroMQ does. */
class StalledSocket {
  closed = false;
  readonly #queues = new Map<string, Uint8Array[][]>();
  heldBytes = 0;

  async send(message: unknown): Promise<void> {
    const frames = message as Uint8Array[];
    const key = String(Buffer.from(frames[0] as Uint8Array));
    if (key === String(HEALTHY.route)) return;
    const queue = this.#queues.get(key) ?? [];
    if (queue.length === REPLY_MESSAGES_MAX) throw Object.assign(new Error(), { code: 'EAGAIN' });
    this.#queues.set(key, [...queue, frames]);
    for (const { length } of frames) this.heldBytes += length;
  }
}

/** Runs the production reply queues with clients that stall, and returns what is wrong, or null. */
export async function checkStalledClients(scenario: StallScenario): Promise<Violation | null> {
  const socket = new StalledSocket();
  try {
    return await findViolation(socket, scenario);
  } finally {
    // The queues poll a full socket until it closes.
    socket.closed = true;
  }
}

async function findViolation(
  socket: StalledSocket,
  { clients, bytes, count }: StallScenario,
): Promise<Violation | null> {
  const queues = new ReplyQueues(socket, { logger: SILENT });
  const serve = (client: ClientRoute, size: number): boolean => {
    if (queues.isSlow(client, 0) || queues.isSlow(client, 0, size)) return false;
    queues.send(client, [BYTES.subarray(0, size)]);
    return true;
  };
  for (let i = 0; i < clients; i++) {
    const client = { route: Buffer.from(`${i}`), envelope: [] };
    queues.onMessage(client);
    for (let n = 0; n < count; n++) serve(client, bytes);
    await setImmediate();
  }
  if (socket.heldBytes > TOTAL_BYTES) {
    const rule = `ZeroMQ holds ${socket.heldBytes >> 20} MiB for ${clients} stalled clients`;
    return new Violation('invariant', rule);
  }
  // The third result needs the node to find out that the earlier ones have been read.
  let served = 0;
  for (let attempt = 0; attempt < 500 && served < 3; attempt++) {
    queues.onMessage(HEALTHY);
    if (serve(HEALTHY, BYTES.length)) served += 1;
    await sleep(20);
  }
  if (served === 3) return null;
  return new Violation('liveness', `a client that reads got ${served} of 3 large results`);
}
