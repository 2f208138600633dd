import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../client/client.ts';
import { ANY_VERSION } from '../../client/common/internal-options.ts';
import type { Arguments, SubmitOptions } from '../../client/common/request.ts';

/**
 * The strongest test that the client's role and the state machine allow:
 * - `write`: an empty transaction, which is committed but changes no key and no revision.
 * - `read`: a linearizable read, and a commit index that reaches the end of the log.
 * - `status`: a lasting leader, and a commit index that reaches the end of the log.
 */
export type ProbeMethod = 'write' | 'read' | 'status';
export type ProbeResult = { readonly method: ProbeMethod; readonly error: string | null };

/** The errors with which a custom state machine rejects the key-value operations. */
const UNSUPPORTED: readonly string[] = ['UNKNOWN_OP', 'BAD_REQUEST'];
const PROBE_KEY = 'raftmq-health';
const POLL_MS = 100;
/** Without a request to confirm it, a leader must last this long, as it may have lost its quorum. */
const LEADER_LASTS_MS = 500;

/**
 * Tests whether the cluster can commit a write, through the single node that `client` uses.
 *
 * @param needsSpace If false, a read takes the place of a write that is rejected with `NO_SPACE`.
 */
export async function probeCommit(
  client: Client,
  timeoutMs: number,
  needsSpace: boolean,
): Promise<ProbeResult> {
  const deadline = performance.now() + timeoutMs;
  const remaining = () => ({ timeoutMs: Math.max(1, Math.ceil(deadline - performance.now())) });
  /** Resolves to the reply, or to null if the request fails with one of the `skipped` codes. */
  const send = (op: string, args: Arguments, skipped: readonly string[]) => {
    const options: SubmitOptions = { ...remaining(), [ANY_VERSION]: true };
    return client.request(op, args, options).catch((reason: unknown) => {
      if (reason instanceof RaftmqError && skipped.includes(reason.code)) return null;
      throw reason;
    });
  };
  let method: ProbeMethod = 'read';
  try {
    // The read comes first, so that no write is sent to a machine that gives it another meaning.
    const read = await send('get', { key: PROBE_KEY }, UNSUPPORTED);
    if (typeof read?.['found'] === 'boolean') {
      method = 'write';
      const skipped = [...UNSUPPORTED, 'UNAUTHORIZED', ...(needsSpace ? [] : ['NO_SPACE'])];
      if (await send('txn', {}, skipped)) return { method, error: null };
    }
    method = read === null ? 'status' : 'read';
    const notBefore = performance.now() + (read === null ? LEADER_LASTS_MS : 0);
    const { last } = await client.status(remaining());
    for (;;) {
      const { leader, commit } = await client.status(remaining());
      const now = performance.now();
      if (leader === null) return { method, error: 'there is no leader' };
      const isLate = now + 2 * POLL_MS > deadline;
      if (commit >= last && (now >= notBefore || isLate)) return { method, error: null };
      if (isLate) return { method, error: `entry ${last} was not committed in time` };
      await sleep(POLL_MS);
    }
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return {
      method,
      error: `the test ${method === 'write' ? 'write' : 'read'} failed: ${reason.reply.message}`,
    };
  }
}
