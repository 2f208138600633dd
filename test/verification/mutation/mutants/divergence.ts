import type { DigestVerdict } from '../../../../lib/server/requests/digest-verdict.ts';
import { type Mutation, replace } from '../inject.ts';

function replaceVerdict(kind: DigestVerdict['kind'], wrong: DigestVerdict): Mutation {
  return replace(() => import('../../../../lib/server/requests/digest-verdict.ts'), {
    judgeDigests: (real, ...args) => {
      const verdict = real(...args);
      return verdict.kind === kind ? wrong : verdict;
    },
  });
}

/** Bugs that let a wrong state be served or copied, or that stop a node without a majority against it. */
export const DIVERGENCE = {
  'outvoted-node-keeps-serving': replaceVerdict('outvoted', { kind: 'disputed' }),
  'one-differing-node-outvotes-another': replaceVerdict('disputed', {
    kind: 'outvoted',
    index: 0,
    nodes: [],
  }),
  'disputed-state-is-copied': replaceVerdict('disputed', { kind: 'undisputed' }),
};
