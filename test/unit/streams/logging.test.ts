import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import type { PeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { ShutdownSignal } from '../../../lib/server/common/shutdown-signal.ts';
import { PauseDetector } from '../../../lib/server/turns/pause-detector.ts';
import { findVersionChange } from '../../../lib/server/turns/status-change.ts';
import { createMember } from '../../../lib/sim/identity.ts';
import type { LinkEvent } from '../../../lib/transport/network.ts';
import type { LogFields } from '../../../lib/util/logger.ts';
import { createLogger, SILENT } from '../../../lib/util/logger.ts';
import { deriveChanges } from '../../../streams/changes.ts';
import { logStateChanges, warnAboutSlowLinks } from '../../../streams/observers.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';

/** Node 1's previous leader, what happened, and the expected log event and cause. */
type Case = readonly [number, Situation, event: string, why: string, silence?: string];
type Situation = { gone?: number[]; lateMs?: number; term?: number } & Partial<Output['state']>;

/** Returns the fields of a state that has committed a configuration of these voters. */
function withVoters(voters: readonly number[]): Situation {
  const configuration = votersOnly(voters);
  return { configuration, configurations: [{ index: 0, configuration }] };
}

const CASES: Readonly<Record<string, Case>> = {
  'the leader disconnected': [3, { gone: [3] }, 'leader.lost', 'gone'],
  'the leader is connected but silent': [3, {}, 'leader.lost', 'silent', 'unreachable'],
  'the leader answers only pings': [
    3,
    { runningPeers: [3], mayLeaderBeBusy: true },
    'leader.lost',
    'silent',
    'busy',
  ],
  'the link is congested': [3, { congestedUntil: 1e9 }, 'leader.lost', 'silent', 'congested'],
  'this process was paused': [3, { lateMs: 400 }, 'leader.lost', 'paused'],
  'another node started an election': [3, { term: 9 }, 'leader.lost', 'term'],
  'this node was the leader and lost its majority': [1, { gone: [2, 3] }, 'leader.left', 'gone'],
  'this node was the leader and was removed': [1, withVoters([2, 3]), 'leader.left', 'removed'],
  'the leader was removed': [3, { ...withVoters([1, 2]), gone: [3] }, 'leader.lost', 'removed'],
};

for (const [
  description,
  [leader, { gone = [], lateMs = 0, term = 8, ...changes }, event, why, silence],
] of Object.entries(CASES)) {
  test(`a node logs why it lost its leader when ${description}`, (t) => {
    const clock = manualClock();
    const logged: [string, LogFields | undefined][] = [];
    const record = (...args: [string, LogFields?]): void => void logged.push([args[0], args[1]]);
    const output$ = new Subject<Output>();
    const pauses = new PauseDetector();
    const context = {
      clock,
      logger: { ...SILENT, info: record, warn: record },
      identity: { node: 1 },
      shutdown: new ShutdownSignal(),
    };
    const observed = {
      ...deriveChanges(output$, idleOutput().status),
      link$: NEVER,
      peerMessage$: NEVER,
      snapshotEvent$: NEVER,
    };
    logStateChanges(context as never, pauses, observed).subscribe();
    output$.next(idleOutput({ leader, term: 8 }));
    clock.advance(5000);
    pauses.onTimerFired(lateMs, clock.now());
    const { state, ...output } = idleOutput({ leader: null, term });
    const failover = { ...state.failover, connected: [2, 3].filter((id) => !gone.includes(id)) };
    output$.next({ ...output, state: { ...state, ...changes, failover } });
    t.is(new Map(logged).get(event)?.['why'], why);
    t.is(new Map(logged).get(event)?.['silence'], silence);
  });
}

test('a link that goes down is a warning, unless the peer has announced that stop', (t) => {
  const levels: string[] = [];
  const logger = createLogger((level, event) => event === 'peer.down' && levels.push(level));
  const [output$, link$] = [new Subject<Output>(), new Subject<LinkEvent>()];
  const peerMessage$ = new Subject<PeerMessage>();
  const shutdown = new ShutdownSignal();
  const context = { clock: manualClock(), logger, identity: { node: 1 }, shutdown };
  const changes = deriveChanges(output$, idleOutput().status);
  const observed = { ...changes, link$, peerMessage$, snapshotEvent$: NEVER };
  logStateChanges(context as never, new PauseDetector(), observed).subscribe();
  const members = [1, 2, 3].map((id) => createMember(id));
  output$.next(idleOutput({ configuration: { ...votersOnly([1, 2, 3]), members } }));
  peerMessage$.next({ kind: 'NodeReport', from: 2, report: { isStopping: true } } as PeerMessage);
  link$.next({ peer: 3, up: false });
  for (const up of [false, true, false]) link$.next({ peer: 2, up });
  t.deepEqual(levels, ['warn', 'info', 'warn']);
});

test('a restarted node does not report a version change that was already in its log', (t) => {
  const idle = idleOutput();
  const configuration = { ...idle.status.configuration, version: 3 };
  const configurations = [...idle.status.configurations, { index: 5, configuration }];
  const changeWithLastIndex = (last: number): unknown => {
    const status = { ...idle.status, configurations, commit: 5 };
    return findVersionChange({ previous: idle.status, status }, last);
  };
  t.is(changeWithLastIndex(5), null);
  t.deepEqual(changeWithLastIndex(4), { from: 1, to: 3 });
});

/** Returns a leader's warnings for a round-trip time of `ms` to voter 2 and learner 3. */
function slowLinkWarnings(
  ms: number,
  lateMs = 0,
  { bytesInTransit = 0, fastRounds = 0, intervalMs = 10 } = {},
): readonly (LogFields | undefined)[] {
  const clock = manualClock();
  const logged: (LogFields | undefined)[] = [];
  const warn = (_: string, fields?: LogFields): void => void logged.push(fields);
  const [output$, peerMessage$] = [new Subject<Output>(), new Subject<Input<'Received'>>()];
  const observed = { ...deriveChanges(output$, idleOutput().status), raftMessage$: peerMessage$ };
  warnAboutSlowLinks({ clock, logger: { ...SILENT, warn } }, observed).subscribe();
  const idle = idleOutput({ role: 'leader', term: 8 });
  const status = {
    ...idle.status,
    configuration: { ...idle.status.configuration, voters: [1, 2] },
  };
  const role = { name: 'leader', progress: new Map([[2, { bytesInTransit }]]) };
  const state = { ...idle.state, role };
  for (let round = 1; round <= 400 + 2 * fastRounds; round += 1) {
    output$.next({ ...idle, state, status, heartbeat: { round } } as unknown as Output);
    clock.after(round <= fastRounds ? 1 : ms + (round % 2) * lateMs, () => {
      for (const [from, term] of [
        [2, 8],
        [3, 8],
        [2, 7],
      ] as const) {
        const message = { kind: 'HeartbeatReply', term, round };
        peerMessage$.next({ kind: 'Received', from, message } as Input<'Received'>);
      }
    });
    clock.advance(intervalMs);
  }
  return logged;
}

test('a leader recommends timeouts once when a link is too slow for the election timeout', (t) => {
  const [warning, ...others] = slowLinkWarnings(190);
  t.like(warning, { peer: 2, ms: 190, heartbeat: 190, election: [1900, 3800] });
  t.deepEqual(others, []);
  t.deepEqual(slowLinkWarnings(10), []);
  t.deepEqual(slowLinkWarnings(10, 500), [], 'a busy process is not mistaken for a slow link');
});

test('a leader reports a link that becomes slow later in its term', (t) => {
  t.like(slowLinkWarnings(190, 0, { fastRounds: 300 })[0], { why: 'latency', ms: 190 });
});

test('a leader recommends no longer timeouts for a full link, or when it is blocked itself', (t) => {
  const [warning] = slowLinkWarnings(490, 0, { bytesInTransit: 1 << 20 });
  t.like(warning, { why: 'congested', ms: 490, election: warning?.['now'] });
  t.deepEqual(slowLinkWarnings(400, 0, { intervalMs: 400 }), []);
});
