import { majority } from '../../util/majority.ts';
import type { LogRecord } from '../format/log.ts';

/**
 * Tells how the cluster gets on, from what its nodes log.
 * @param present nodes that are there: started here, or running already.
 */
export function trackProgress(
  present: readonly number[],
  print: (text: string) => void,
  onReady: (leader: number) => void,
) {
  /** As the cluster has said; those that are there until then. */
  let voters = present;
  let newestTerm = -1;
  let missing = '';
  return {
    onRecord({ event, fields, node }: LogRecord): void {
      const { role, leader = node, term, members } = fields;
      if (event === 'members') voters = fields['voters'] as readonly number[];
      if (event === 'join.promoted') print(`node ${node} has joined the cluster, and votes`);
      // the leader need not be one of those that are heard here
      const namesLeader = event === 'leader' || (event === 'role' && role === 'leader');
      if (namesLeader && Number(term) > newestTerm) {
        if (newestTerm < 0) onReady(Number(leader));
        else print(`node ${leader} leads now`);
        newestTerm = Number(term);
      }
      // each node says so, where that is not what the configuration says
      if (event !== 'members.differ' || !Array.isArray(members)) return;
      voters = members;
      const absent = voters.filter((id) => !present.includes(id));
      if (absent.length === 0 || missing === `${absent}`) return;
      missing = `${absent}`;
      print(describeMissing(voters.length, absent));
    },
    /** What is possible with those that are left. */
    describeQuorum(remaining: ReadonlySet<number>): string {
      const alive = voters.filter((id) => remaining.has(id)).length;
      const needed = majority(voters.length);
      if (alive >= needed) return 'the others go on';
      return `${alive} of ${voters.length} are left, and nothing can be written until ${needed} run`;
    },
  };
}

function describeMissing(members: number, absent: readonly number[]): string {
  const spare = members - absent.length - majority(members);
  const subject = absent.length === 1 ? `node ${absent[0]} is` : `nodes ${absent.join(', ')} are`;
  const most = spare === 0 ? 'None' : `No more than ${spare}`;
  const effect =
    spare < 0
      ? `Nothing can be written until ${-spare} more ${spare === -1 ? 'is' : 'are'} there`
      : `${most} of the others may fail`;
  return `the cluster has ${members} members, and ${subject} not started here. ${effect}`;
}
