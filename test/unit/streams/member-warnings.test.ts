import test from 'ava';
import { TestScheduler } from 'rxjs/testing';
import { observeMemberWarnings } from '../../../streams/embed/member-warnings.ts';

/** Returns what node `id` logs, by second, if the voters change every 10 s and it stops after 140 s. */
function listWarnings(id: number, listed: number[], ...history: number[][]): string[] {
  const warnings: string[] = [];
  const scheduler = new TestScheduler(() => {});
  scheduler.run(({ hot }) => {
    const statuses = history.map((voters) => ({
      configuration: { voters, members: voters.map((voter) => ({ id: voter })) },
    }));
    const marbles = `${history.map((_, i) => `${i} 9999ms`).join(' ')} ${140 - 10 * history.length}s |`;
    observeMemberWarnings(hot(marbles, { ...statuses } as never), id, listed).subscribe(
      ([event, { nodes }]) => warnings.push(`${scheduler.now() / 1000} ${event} ${nodes}`),
    );
  });
  return warnings;
}

test('a voter that members has dropped is reported until the cluster has dropped it too', (t) => {
  t.deepEqual(listWarnings(4, [2, 3, 4], [1, 2, 3], [1, 2, 3, 4]), [
    '13 members.unlisted 1',
    '73 members.unlisted 1',
    '133 members.unlisted 1',
  ]);
  t.deepEqual(listWarnings(4, [2, 3, 4], [1, 2, 3, 4], [2, 3, 4]), ['3 members.unlisted 1']);
  t.is(listWarnings(1, [1], [1, 2, 3])[0], '3 members.unlisted 2,3');
});

test('a listed node that is no member is reported only if that costs fault tolerance', (t) => {
  t.deepEqual(listWarnings(1, [1, 2, 3], [1, 2], [1, 2, 3]), ['3 members.absent 3']);
  t.deepEqual(listWarnings(1, [1, 2, 3, 4], [1, 2, 3]), []);
});

test('a voter that joins after the start is newer than the list, and is not reported', (t) => {
  t.deepEqual(listWarnings(1, [1, 2, 3], [1, 2, 3], [1, 2, 3, 4], [1, 2, 3, 4, 5]), []);
  const returning = listWarnings(4, [2, 3, 4], [1, 2, 3, 4], [2, 3, 4], [1, 2, 3, 4]);
  t.deepEqual(returning, ['3 members.unlisted 1']);
});
