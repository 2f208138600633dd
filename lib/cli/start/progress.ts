import { majority } from '../../util/majority.ts';
import type { LogRecord } from '../format/log.ts';

/**
 * Tells how the cluster gets on, from what its nodes log.
 * @param present nodes that are there: started here, or running already.
 */
export function progressOf(
  present: readonly number[],
  say: (text: string) => void,
  onReady: (leader: number) => void,
) {
  /** As the cluster has said; those that are there until then. */
  let voters = present;
  let newest = -1;
  let missing = '';
  return {
    hear({ event, fields, node }: LogRecord): void {
      const { role, leader = node, term, members } = fields;
      if (event === 'members') voters = fields['voters'] as readonly number[];
      if (event === 'join.promoted') say(`node ${node} has joined the cluster, and votes`);
      // the leader need not be one of those that are heard here
      const isNews = event === 'leader' || (event === 'role' && role === 'leader');
      if (isNews && Number(term) > newest) {
        if (newest < 0) onReady(Number(leader));
        else say(`node ${leader} leads now`);
        newest = Number(term);
      }
      // each node says so, where that is not what the configuration says
      if (event !== 'members.differ' || !Array.isArray(members)) return;
      voters = members;
      const absent = voters.filter((id) => !present.includes(id));
      if (absent.length === 0 || missing === `${absent}`) return;
      missing = `${absent}`;
      say(tellMissing(voters.length, absent));
    },
    /** What is possible with those that are left. */
    outlook(left: ReadonlySet<number>): string {
      const there = voters.filter((id) => left.has(id)).length;
      const needed = majority(voters.length);
      if (there >= needed) return 'the others go on';
      return `${there} of ${voters.length} are left, and nothing can be written until ${needed} run`;
    },
  };
}

function tellMissing(members: number, absent: readonly number[]): string {
  const spare = members - absent.length - majority(members);
  const who = absent.length === 1 ? `node ${absent[0]} is` : `nodes ${absent.join(', ')} are`;
  const most = spare === 0 ? 'None' : `No more than ${spare}`;
  const effect =
    spare < 0
      ? `Nothing can be written until ${-spare} more ${spare === -1 ? 'is' : 'are'} there`
      : `${most} of the others may fail`;
  return `the cluster has ${members} members, and ${who} not started here. ${effect}`;
}
