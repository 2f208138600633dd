import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import type { PeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { PauseDetector } from '../../../lib/server/pause-detector.ts';
import { versionNews } from '../../../lib/server/requests/local-queries.ts';
import { ShutdownSignal } from '../../../lib/server/shutdown-signal.ts';
import type { LinkEvent } from '../../../lib/transport/network.ts';
import type { LogFields } from '../../../lib/util/logger.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { narrate } from '../../../streams/logging.ts';
import { tellSlowLinks } from '../../../streams/slow-links.ts';
import { quietOutcome } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';

/** Whom node 1 of three has followed, what happened, the event, and why that was. */
type Row = readonly [number, { gone?: number[]; lateMs?: number; term?: number }, string, string];

const ROWS: Readonly<Record<string, Row>> = {
  'a leader that is gone': [3, { gone: [3] }, 'leader.lost', 'gone'],
  'a leader that is connected and says nothing': [3, {}, 'leader.lost', 'silent'],
  'a late timer, which is no dead leader': [3, { lateMs: 400 }, 'leader.lost', 'paused'],
  'an election that another has begun': [3, { term: 9 }, 'leader.lost', 'term'],
  'its own leadership, without the others': [1, { gone: [2, 3] }, 'leader.left', 'gone'],
};

for (const [what, [leader, { gone = [], lateMs = 0, term = 8 }, event, why]] of Object.entries(
  ROWS,
)) {
  test(`a node that loses its leader says what it was: ${what}`, (t) => {
    const clock = manualClock();
    const told: [string, LogFields | undefined][] = [];
    const tell = (...said: [string, LogFields?]): void => void told.push([said[0], said[1]]);
    const [decided$, link$] = [new Subject<Output>(), new Subject<LinkEvent>()];
    const pauses = new PauseDetector();
    const world = {
      clock,
      logger: { ...SILENT, info: tell, warn: tell },
      identity: { node: 1 },
      shutdown: new ShutdownSignal(),
    };
    narrate(world as never, decided$, link$, NEVER, pauses).subscribe();
    for (const peer of [2, 3]) link$.next({ peer, up: true });
    decided$.next(quietOutcome({ leader, term: 8 }));
    for (const peer of gone) link$.next({ peer, up: false });
    clock.advance(5000);
    pauses.onTimerFired(lateMs, clock.now());
    decided$.next(quietOutcome({ leader: null, term }));
    t.is(new Map(told).get(event)?.['why'], why);
  });
}

test('a node that starts does not tell what its cluster had switched on before', (t) => {
  const quiet = quietOutcome();
  const configuration = { ...quiet.status.configuration, version: 3 };
  const configurations = [...quiet.status.configurations, { index: 5, configuration }];
  const toldWith = (last: number): unknown => {
    const told = versionNews();
    told(null, { ...quiet.status, last });
    return told(quiet.status, { ...quiet.status, configurations, commit: 5 });
  };
  t.is(toldWith(5), null);
  t.deepEqual(toldWith(4), { from: 1, to: 3 });
});

/** What a leader says of links with such round trips to nodes 2 and 3, the second of which does not vote. */
function toldOfLinks(ms: number, lateMs = 0): readonly (LogFields | undefined)[] {
  const clock = manualClock();
  const told: (LogFields | undefined)[] = [];
  const warn = (_: string, fields?: LogFields): void => void told.push(fields);
  const [decided$, mail$] = [new Subject<Output>(), new Subject<PeerMessage>()];
  tellSlowLinks({ clock, logger: { ...SILENT, warn } }, decided$, mail$).subscribe();
  const quiet = quietOutcome({ role: 'leader', term: 8 });
  const view = {
    ...quiet.status,
    configuration: { ...quiet.status.configuration, voters: [1, 2] },
  };
  for (let round = 1; round <= 400; round += 1) {
    decided$.next({ ...quiet, view, beat: { round } } as unknown as Output);
    clock.after(ms + (round % 2) * lateMs, () => {
      for (const [from, term] of [
        [2, 8],
        [3, 8],
        [2, 7],
      ] as const) {
        const message = { kind: 'HeartbeatReply', term, round };
        mail$.next({ kind: 'Received', from, message } as PeerMessage);
      }
    });
    clock.advance(10);
  }
  return told;
}

test('a leader says once what suits a link that is too long for the election timeouts', (t) => {
  const [told, ...more] = toldOfLinks(190);
  t.like(told, { peer: 2, ms: 190, heartbeat: 190, election: [1900, 3800] });
  t.deepEqual(more, []);
  t.deepEqual(toldOfLinks(10), []);
  t.deepEqual(toldOfLinks(10, 500), [], 'a busy process is no long way');
});
