import test from 'ava';
import { describeMembers, findSpaceProblem } from '../../../lib/cli/health/report.ts';
import type { Survey } from '../../../lib/cli/health/survey.ts';
import { diskFull } from '../../../lib/server/space/errors.ts';
import { formatLogMessage } from '../../../lib/util/log-messages.ts';

const MIB = 1 << 20;
const ROOMY = { free: 400 * MIB, required: 20 * MIB, data: MIB, dataLimit: 100 * MIB };

/** Node 1 leads three voters. `spaces` has the fields in which their status differs from `ROOMY`. */
function check(spaces: Record<number, object>) {
  const members = [1, 2, 3].map((id) => {
    const space = { ...ROOMY, limit: null, node: null, ...spaces[id] };
    const status = { node: id, leader: 1, term: 1, role: id === 1 ? 'leader' : 'follower', space };
    return { member: { id, role: 'voter', version: 7 }, contact: { status } };
  });
  const survey = { seeds: [], members } as unknown as Survey;
  return { reason: findSpaceProblem(survey), members: describeMembers(survey) };
}

test('health warns before the data reaches a limit, and still passes', (t) => {
  const below = check({ 2: { data: 80 * MIB } }).members[1];
  t.like(below, { data: 80 * MIB, dataLimit: 100 * MIB, warnings: { length: 0 } });
  const { reason, members } = check({ 2: { data: 86 * MIB } });
  t.is(reason, null);
  t.is(members[1]?.state, 'healthy');
  t.regex(`${members[1]?.warnings}`, /86\.0 MiB of .* 100\.0 MiB .* publishes end at 90\.0 MiB/);
  const quota = { stored: 95 * MIB, quota: 100 * MIB };
  const [leader] = check({ 1: quota, 2: quota, 3: quota }).members;
  t.regex(`${leader?.warnings}`, /\(db\.quotaBytes\), which leaves no room for publishes/);
});

test('health shows the free space of a disk that another program has filled', (t) => {
  const { reason, members } = check({ 3: { free: 0, limit: 'disk', node: 3 } });
  t.is(reason, null);
  t.regex(`${members[2]?.warnings}`, /^the disk has 0 bytes free, .* need 20\.0 MiB/);
});

test('health does not warn about a node of an older release, or one that has yet to measure', (t) => {
  const older = { data: undefined, dataLimit: undefined };
  const { members } = check({ 2: older, 3: { free: 0, required: 0, data: 0, dataLimit: 0 } });
  t.deepEqual(
    members.flatMap(({ warnings }) => warnings),
    [],
  );
});

test("only the leader's quota fails health, and a different one is reported", (t) => {
  const reached = (node: number) => ({ stored: 2 * MIB, quota: MIB, limit: 'quota', node });
  const higher = { stored: 2 * MIB, quota: 10 * MIB };
  const { reason, members } = check({ 1: higher, 2: reached(2) });
  t.is(reason, null);
  t.like(members, [{ warnings: { length: 0 } }, { state: 'healthy' }]);
  t.regex(`${members[1]?.warnings}`, /^db\.quotaBytes is 1\.0 MiB on this node but 10\.0 MiB on/);
  t.regex(`${members[2]?.warnings}`, /^db\.quotaBytes is not set on this node/);
  t.regex(
    `${check({ 1: reached(1), 2: higher }).reason}`,
    /db\.quotaBytes, or the 90% that publishes may use$/,
  );
});

test('health fails if the disks of both followers have made the leader reject a publish', (t) => {
  const [leader, tight] = [{ limit: 'disk', node: 2 }, { data: 95 * MIB }];
  t.regex(`${check({ 1: leader, 2: tight, 3: tight }).reason}`, /disk of node 2 is full/);
  t.is(check({ 1: leader, 2: tight }).reason, null);
});

test('space.full distinguishes a full share from a full disk, as health does', (t) => {
  const sizes = { data: 89 * MIB, limit: 100 * MIB, required: 20 * MIB };
  const format = (free: number): string => formatLogMessage('space.full', { ...sizes, free }).text;
  t.regex(format(200 * MIB), /^the data's share of the disk is full .* 90%.*; delete keys/);
  t.regex(format(0), /^the disk is full \(0 bytes free/);
  t.notRegex(format(0), /delete/);
});

test('health reports a quota long before it is reached', (t) => {
  const quota = { stored: MIB, quota: 10 * MIB };
  t.like(check({ 1: quota }).members[0], { ...quota, warnings: { length: 0 } });
  t.false(check({}).members.some((member) => 'quota' in member));
});

test('NO_SPACE does not advise deleting data on a disk that is too small for an empty node', (t) => {
  const report = { free: 4 * MIB, required: 2 * MIB, largestWrite: 0, canCopy: true };
  const advise = (dataLimit: number) =>
    diskFull(1, { ...report, dataLimit } as never, 1, null).message;
  t.regex(advise(151_057), /need 2\.0 MiB for each node on it.*; free up space on that disk$/);
  t.regex(advise(2 * MIB), /; delete /);
});

test('NO_SPACE advises a restart only if compacting the file in place leaves room for a copy', (t) => {
  const advise = (free: number, fileBytes: number) => {
    const report = { free, required: 11 * MIB, largestWrite: 0, canCopy: false };
    return diskFull(1, report as never, 1, null, { fileBytes, usedBytes: 6 * MIB }).message;
  };
  t.regex(advise(4 * MIB, 23 * MIB), /or restart the node/);
  t.notRegex(advise(4 * MIB, 8 * MIB), /restart/);
  t.notRegex(advise(0, 23 * MIB), /restart/);
});
