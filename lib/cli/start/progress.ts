import { majority } from '../../util/majority.ts';
import { plural } from '../../util/plural.ts';
import type { LogRecord } from '../format/log.ts';

/**
 * Reports leader changes, joins and missing members, based on the log records of the nodes.
 *
 * @param present the nodes that were started here or were already running.
 * @param holdsLock checks whether another member runs in the same data directory.
 */
export function trackProgress(
  present: readonly number[],
  holdsLock: (id: number) => boolean,
  print: (text: string) => void,
  onReady: (leader: number) => void,
) {
  /**
   * The voters according to the cluster. Until it reports them, assume that the present nodes vote.
   */
  let voters = present;
  let newestTerm = -1;
  let lastReportedAbsent = '';
  const started = new Set<number>();
  return {
    /** The nodes that have recovered and opened their ports. */
    started: started as ReadonlySet<number>,
    onRecord({ event, fields, node }: LogRecord): void {
      const { role, leader = node, term, members } = fields;
      if (event === 'node.start') started.add(node);
      if (event === 'members') voters = fields['voters'] as readonly number[];
      if (event === 'join.promoted') print(`node ${node} has joined the cluster as a voter`);
      // The leader may not be a child of this process, so use the reports of followers too.
      const namesLeader = event === 'leader' || (event === 'role' && role === 'leader');
      if (namesLeader && Number(term) > newestTerm) {
        if (newestTerm < 0) onReady(Number(leader));
        else print(`node ${leader} is the new leader`);
        newestTerm = Number(term);
      }
      // Every node logs this event if the membership differs from the configuration.
      if (event !== 'members.differ' || !Array.isArray(members)) return;
      voters = members;
      const absent = voters.filter((id) => !present.includes(id) && !holdsLock(id));
      if (absent.length === 0 || lastReportedAbsent === `${absent}`) return;
      lastReportedAbsent = `${absent}`;
      print(describeMissing(voters.length, absent));
    },
    /** Describes whether the remaining nodes still form a quorum. */
    describeQuorum(isRunning: (id: number) => boolean): string {
      const alive = voters.filter(isRunning).length;
      const needed = majority(voters.length);
      if (alive >= needed) return 'the cluster still has a quorum';
      return `only ${alive} of ${plural(voters.length, 'voter')} ${alive === 1 ? 'is' : 'are'} running, and writes require ${needed}`;
    },
  };
}

function describeMissing(members: number, absent: readonly number[]): string {
  const failuresTolerated = members - absent.length - majority(members);
  const subject = absent.length === 1 ? `node ${absent[0]} is` : `nodes ${absent.join(', ')} are`;
  const toleratedText = failuresTolerated === 0 ? 'None' : `At most ${failuresTolerated}`;
  const effect =
    failuresTolerated < 0
      ? `Writes will fail until ${-failuresTolerated} more ${failuresTolerated === -1 ? 'is' : 'are'} running`
      : `${toleratedText} of the others can fail without losing the quorum`;
  return `the cluster has ${plural(members, 'member')}, but ${subject} not running here. ${effect}`;
}
