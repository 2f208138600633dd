import type { VersionInfo } from '../../protocol/peer/handshake.ts';
import type { Millis } from '../../raft/types.ts';

/** A run that is heard again so soon after the other may have been on its way when it ended. */
const APART_MS = 500;
/** So often one is heard again, after the other, before both are held to be there. */
const RETURNS = 3;
/** A twin that has been silent for so long has ended. */
const SILENT_MS = 10_000;

type Runs = {
  readonly incarnation: number;
  /** The one that was started last, and when it spoke last: a run begins with the moment of its start. */
  readonly newest: number;
  heardAt: Millis;
  /** Whether that was heard last, or an older one; since when; and how often they took turns. */
  isNewest: boolean;
  since: Millis;
  returns: number;
};

/**
 * Finds two processes of one id that run at the same time from copies of one data directory. They have one id
 * and one incarnation, and both keep the promises of one node, each without knowing of the other's.
 *
 *     A B A ··· A B A B ─► both are there: the one that was started later is refused
 *
 * A node that was restarted is never heard again as it was before. What was still on its way when it
 * ended comes in one go, so it takes several returns, some time apart, to prove anything.
 */
export class Duplicates {
  #runs: Runs | null = null;

  onSpeaks({ incarnation, processId }: VersionInfo, now: Millis): void {
    if (processId === 0) return;
    const runs = this.#runs;
    if (runs?.incarnation !== incarnation || processId > runs.newest) {
      const first = { incarnation, newest: processId, heardAt: now, isNewest: true, since: now };
      this.#runs = { ...first, returns: 0 };
      return;
    }
    const isNewest = processId === runs.newest;
    if (isNewest) runs.heardAt = now;
    if (isNewest === runs.isNewest) return;
    if (now - runs.since >= APART_MS) runs.returns += 1;
    runs.isNewest = isNewest;
    runs.since = now;
  }

  /** @returns the run that is not taken, if that was heard last. */
  refusedAt(now: Millis): number | null {
    const runs = this.#runs;
    if (!runs?.isNewest || runs.returns < RETURNS || now - runs.heardAt >= SILENT_MS) return null;
    return runs.newest;
  }
}
