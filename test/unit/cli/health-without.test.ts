import test from 'ava';
import { findProblemWithout } from '../../../lib/cli/health/report.ts';
import type { Survey } from '../../../lib/cli/health/survey.ts';

type Options = {
  silent?: Record<number, number[]>;
  lagging?: number;
  isChanging?: boolean;
  /** The status fields of single nodes. */
  fields?: Record<number, object>;
};

const full = (node: number) => ({ space: { limit: 'disk', node }, ...reports(node, 'space') });
const reports = (node: number, check: string) => ({
  health: { problems: [{ node, check, message: `${check} fails` }] },
});

/** Node 1 leads three voters, and node 4 is a learner. */
function check(stopped: number, options: Options = {}) {
  const { silent = {}, lagging = 0, isChanging = false, fields = {} } = options;
  const members = [1, 2, 3, 4].map((id) => {
    const status = {
      node: id,
      leader: 1,
      role: id === 1 ? 'leader' : 'follower',
      silent: silent[id],
      ...fields[id],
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

test('a voter with a full disk is no spare while the other voters have space', (t) => {
  for (const fields of [{ 3: full(3) }, { 3: reports(3, 'space') }]) {
    t.regex(`${check(2, { fields })}`, /1 would be ready; node 3: /);
    t.is(check(3, { fields }), null);
  }
});

test('a reached quota or a majority of full disks allows a restart, unless a node is stuck', (t) => {
  const quota = (node: number) => ({ space: { limit: 'quota', node }, ...reports(node, 'quota') });
  t.is(check(2, { fields: { 1: quota(1), 2: quota(2), 3: quota(3) } }), null);
  const fields = { 1: full(1), 2: full(2), 3: full(3) };
  t.is(check(2, { fields }), null);
  t.is(check(2, { fields: { 2: full(2), 3: full(3) } }), null);
  t.regex(`${check(2, { fields, lagging: 3 })}`, /node 3: behind$/);
});

test("the leader's view of a node counts, and so does a check of a newer release", (t) => {
  t.regex(
    `${check(2, { fields: { 1: reports(3, 'replication') } })}`,
    /node 3: replication fails$/,
  );
  t.regex(`${check(2, { fields: { 3: reports(3, 'unknown') } })}`, /node 3: unknown fails$/);
  t.is(check(2, { fields: { 3: reports(3, 'peers') } }), null);
});
