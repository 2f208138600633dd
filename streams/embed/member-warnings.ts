import { isDeepStrictEqual } from 'node:util';
import {
  defaultIfEmpty,
  distinctUntilChanged,
  EMPTY,
  filter,
  ignoreElements,
  map,
  type Observable,
  switchMap,
  takeUntil,
  timer,
} from 'rxjs';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import type { Configuration, NodeId } from '../../lib/raft/types.ts';
import type { LogFields } from '../../lib/util/logger.ts';
import { majority } from '../../lib/util/majority.ts';

/** A node that has just started may be about to learn of a change, or others about to join. */
const WARN_AFTER_MS = 3000;
const WARN_EVERY_MS = 60_000;

export type MemberWarning = readonly [event: `members.${'unlisted' | 'absent'}`, fields: LogFields];

/** Emits a warning, again and again, while `listed` overstates the failures that the cluster tolerates. */
export function observeMemberWarnings(
  status$: Observable<RaftStatus>,
  id: NodeId,
  listed: readonly NodeId[],
): Observable<MemberWarning> {
  let firstVoters: readonly NodeId[] | undefined;
  return status$.pipe(
    map(({ configuration }) => configuration),
    distinctUntilChanged(),
    // A joining node first replays the configurations from before its time.
    filter(({ members }) => members.some((member) => member.id === id)),
    map((configuration) => {
      const { voters } = configuration;
      firstVoters = (firstVoters ?? voters).filter((voter) => voters.includes(voter));
      return findWarning(configuration, listed, firstVoters);
    }),
    distinctUntilChanged((a, b) => isDeepStrictEqual(a, b)),
    switchMap((it) => (it ? timer(WARN_AFTER_MS, WARN_EVERY_MS).pipe(map(() => it)) : EMPTY)),
    takeUntil(status$.pipe(ignoreElements(), defaultIfEmpty(null))),
  );
}

/** @param firstVoters those who have been voters since the node's start. Any other is newer than the list. */
function findWarning(
  { voters, members }: Configuration,
  listed: readonly NodeId[],
  firstVoters: readonly NodeId[],
): MemberWarning | null {
  const unlisted = firstVoters.filter((id) => !listed.includes(id));
  if (unlisted.length > 0) return ['members.unlisted', { nodes: unlisted, voters }];
  const ids = members.map(({ id }) => id);
  const tolerance = ({ length }: readonly NodeId[]): number => length - majority(length);
  if (tolerance(ids) >= tolerance(listed)) return null;
  return ['members.absent', { nodes: listed.filter((id) => !ids.includes(id)), members: ids }];
}
