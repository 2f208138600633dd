import test from 'ava';
import type { Survey } from '../../../lib/cli/health/survey.ts';
import { findProblemWithout } from '../../../lib/cli/health/without.ts';

type Options = { silent?: Record<number, number[]>; lagging?: number; isChanging?: boolean };

/** Node 1 leads three voters, and node 4 is a learner. */
function check(stopped: number, { silent = {}, lagging = 0, isChanging = false }: Options = {}) {
  const members = [1, 2, 3, 4].map((id) => {
    const status = {
      node: id,
      leader: 1,
      role: id === 1 ? 'leader' : 'follower',
      silent: silent[id],
    };
    return { member: { id, role: id < 4 ? 'voter' : 'learner' }, contact: { status, isChanging } };
  });
  const survey = { seeds: [], members } as unknown as Survey;
  return findProblemWithout(stopped, survey, new Map([[lagging, 'behind']]));
}

test('a lagging voter can be stopped, but no other, and a learner does not stand in for it', (t) => {
  t.is(check(3, { lagging: 3 }), null);
  t.is(check(4, { lagging: 3 }), null);
  t.regex(`${check(2, { lagging: 3 })}`, /1 would be ready; node 3: behind$/);
});

test('the leader can be stopped only if the followers reach each other', (t) => {
  const silent = { 3: [2] };
  t.regex(`${check(1, { silent })}`, /node 2 cannot reach node 3$/);
  t.is(check(2, { silent }), null);
  t.regex(`${check(2, { silent: { 1: [3] } })}`, /node 3 cannot reach node 1$/);
});

test('no node can be stopped during a membership change', (t) => {
  t.is(check(2, { isChanging: true }), 'a membership change is in progress');
});
