import type { Connection } from '../../../../lib/client/connections/connection.ts';
import type { QuorumCheck } from '../../../../lib/client/requests/quorum-read.ts';
import { type Mutation, replace } from '../inject.ts';

/** Makes the library accept a read whenever `accepts` does, given the followers' replies. */
function confirmWith(accepts: (matches: readonly (boolean | null)[]) => boolean): Mutation {
  return replace(() => import('../../../../lib/client/requests/quorum-read.ts'), {
    QuorumReadPlanner: (Real) =>
      class extends Real {
        /** The terms that the followers of the latest read have reported, or null before a reply. */
        readonly #terms: unknown[];

        constructor(...[clock, nodes, requestStatus]: ConstructorParameters<typeof Real>) {
          const terms: unknown[] = [];
          super(clock, nodes, async (node) => {
            const position = terms.push(null) - 1;
            const status = await requestStatus(node);
            terms[position] = status['term'];
            return status;
          });
          this.#terms = terms;
        }

        override selectQuorum(leader: Connection): QuorumCheck | null {
          const check = super.selectQuorum(leader);
          if (check === null) return null;
          this.#terms.length = 0;
          const confirmsTerm = check.confirmsTerm.bind(check);
          check.confirmsTerm = async (term) =>
            (await confirmsTerm(term)) ||
            accepts(this.#terms.map((it) => (it === null ? null : it === term)));
          return check;
        }
      },
  });
}

/** Bugs in the library's quorum reads. In a cluster of three, they behave like the real code. */
export const QUORUM_READS = {
  'one-follower-confirms-a-quorum-read': confirmWith((matches) => matches.includes(true)),
  'slowest-follower-confirms-a-quorum-read': confirmWith((matches) => matches.at(-1) === true),
  'quorum-read-ignores-a-silent-follower': confirmWith(
    (matches) => matches.includes(true) && !matches.includes(false),
  ),
};
