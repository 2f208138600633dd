/**
 * Checks the timers and idempotency keys of the built-in machine from its replies. A replay cannot do
 * that, because it runs the same code as the nodes. `LogTimeChecker` ties log time to the clocks.
 */
import { decodeResult } from '../../../lib/machine/messages.ts';
import type { Index, Millis } from '../../../lib/raft/types.ts';
import type { CommittedEntry, History } from '../../../lib/sim/history/operation.ts';
import { HOUR_MS } from './long-expiry.ts';

type Hold = { readonly guest: string; readonly ms: Millis };
export type SeatRequest = {
  readonly name?: string;
  readonly input?: Hold | string;
  readonly once?: string;
};
type Call = SeatRequest & { readonly index: Index; readonly result: unknown };
type Log = readonly CommittedEntry<SeatRequest>[];

/** Returns the first violation, or null. */
export function checkSeats({ operations, committed }: History<SeatRequest>): string | null {
  const calls = operations
    .flatMap(({ ask, answer }): Call[] => {
      if (answer.kind !== 'ok' || ask.name === undefined) return [];
      return [{ ...ask, index: Number(answer.reply['index']), result: decodeResult(answer.reply) }];
    })
    .sort((a, b) => a.index - b.index);
  return findRepeatedCommand(calls, committed) ?? findEarlyTimer(calls, committed);
}

function findRepeatedCommand(calls: readonly Call[], log: Log): string | null {
  const indexes = new Map<string, Index>();
  for (const { once, index } of calls) {
    if (once === undefined) continue;
    const earlier = indexes.get(once) ?? index;
    const elapsedMs = log.slice(earlier, index).reduce((sum, { clockMs = 0 }) => sum + clockMs, 0);
    if (earlier !== index && elapsedMs < HOUR_MS)
      return `the command with the idempotency key ${once} ran at entries ${earlier} and ${index}`;
    indexes.set(once, index);
  }
  return null;
}

function findEarlyTimer(calls: readonly Call[], log: Log): string | null {
  const lists = calls.filter(({ name }) => name === 'list');
  for (const { name, input, index, result } of calls) {
    if (name !== 'hold' || result === null) continue;
    const { guest, ms } = input as Hold;
    const end = findEndOfHold({ guest, ms }, log.slice(index));
    const early = lists.find(
      (it) => it.index >= index && it.index < end && !(it.result as Map<string, number>).has(guest),
    );
    if (early)
      return `the timer of ${ms} ms that entry ${index} set for ${guest} had fired by entry ${early.index}`;
  }
  return null;
}

/** Returns the first entry that may end a hold: its time is up, or another command names its guest. */
function findEndOfHold({ guest, ms }: Hold, later: Log): Index {
  let elapsedMs = 0;
  for (const { index, ask, clockMs = 0 } of later) {
    elapsedMs += clockMs;
    const named = typeof ask?.input === 'object' ? ask.input.guest : ask?.input;
    if (elapsedMs >= ms || named === guest) return index;
  }
  return Number.POSITIVE_INFINITY;
}
