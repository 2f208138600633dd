import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import type { PeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { PauseDetector } from '../../../lib/server/pause-detector.ts';
import { createVersionChangeDetector } from '../../../lib/server/requests/local-queries.ts';
import { ShutdownSignal } from '../../../lib/server/shutdown-signal.ts';
import type { LinkEvent } from '../../../lib/transport/network.ts';
import type { LogFields } from '../../../lib/util/logger.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { logStateChanges } from '../../../streams/logging.ts';
import { warnAboutSlowLinks } from '../../../streams/slow-links.ts';
import { idleOutput } from '../../support/idle-output.ts';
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
    const record = (...args: [string, LogFields?]): void => void told.push([args[0], args[1]]);
    const [output$, link$] = [new Subject<Output>(), new Subject<LinkEvent>()];
    const pauses = new PauseDetector();
    const context = {
      clock,
      logger: { ...SILENT, info: record, warn: record },
      identity: { node: 1 },
      shutdown: new ShutdownSignal(),
    };
    logStateChanges(context as never, output$, link$, NEVER, pauses).subscribe();
    for (const peer of [2, 3]) link$.next({ peer, up: true });
    output$.next(idleOutput({ leader, term: 8 }));
    for (const peer of gone) link$.next({ peer, up: false });
    clock.advance(5000);
    pauses.onTimerFired(lateMs, clock.now());
    output$.next(idleOutput({ leader: null, term }));
    t.is(new Map(told).get(event)?.['why'], why);
  });
}

test('a node that starts does not tell what its cluster had switched on before', (t) => {
  const idle = idleOutput();
  const configuration = { ...idle.status.configuration, version: 3 };
  const configurations = [...idle.status.configurations, { index: 5, configuration }];
  const changeWithLastIndex = (last: number): unknown => {
    const told = createVersionChangeDetector();
    told(null, { ...idle.status, last });
    return told(idle.status, { ...idle.status, configurations, commit: 5 });
  };
  t.is(changeWithLastIndex(5), null);
  t.deepEqual(changeWithLastIndex(4), { from: 1, to: 3 });
});

/** What a leader says of links with such round trips to nodes 2 and 3, the second of which does not vote. */
function slowLinkWarnings(ms: number, lateMs = 0): readonly (LogFields | undefined)[] {
  const clock = manualClock();
  const told: (LogFields | undefined)[] = [];
  const warn = (_: string, fields?: LogFields): void => void told.push(fields);
  const [output$, peerMessage$] = [new Subject<Output>(), new Subject<PeerMessage>()];
  warnAboutSlowLinks({ clock, logger: { ...SILENT, warn } }, output$, peerMessage$).subscribe();
  const idle = idleOutput({ role: 'leader', term: 8 });
  const view = { ...idle.status, configuration: { ...idle.status.configuration, voters: [1, 2] } };
  for (let round = 1; round <= 400; round += 1) {
    output$.next({ ...idle, view, beat: { round } } as unknown as Output);
    clock.after(ms + (round % 2) * lateMs, () => {
      for (const [from, term] of [
        [2, 8],
        [3, 8],
        [2, 7],
      ] as const) {
        const message = { kind: 'HeartbeatReply', term, round };
        peerMessage$.next({ kind: 'Received', from, message } as PeerMessage);
      }
    });
    clock.advance(10);
  }
  return told;
}

test('a leader says once what suits a link that is too long for the election timeouts', (t) => {
  const [told, ...more] = slowLinkWarnings(190);
  t.like(told, { peer: 2, ms: 190, heartbeat: 190, election: [1900, 3800] });
  t.deepEqual(more, []);
  t.deepEqual(slowLinkWarnings(10), []);
  t.deepEqual(slowLinkWarnings(10, 500), [], 'a busy process is no long way');
});
