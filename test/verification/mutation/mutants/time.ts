import { patch, replace } from '../inject.ts';

const downtimeModule = () => import('../../../../lib/kv/time/downtime.ts');
const clocksModule = () => import('../../../../lib/server/peers/peer-clocks.ts');
const gateModule = () => import('../../../../lib/server/service/downtime-gate.ts');
const reportsModule = () => import('../../../../lib/server/queues/wall-clock-reports.ts');

/** Bugs in cluster time. */
export const CLUSTER_TIME = {
  'downtime-is-not-counted': replace(downtimeModule, {
    followWallClock: (follow, clock, ...args) => {
      const { wallMs } = follow(clock, ...args);
      clock.downtime = 0;
      return { wallMs, downtime: 0 };
    },
  }),
  'doubtful-time-counts-as-downtime': replace(downtimeModule, {
    followWallClock: (follow, clock, ...args) =>
      follow(Object.assign(clock, { doubt: Math.min(1, clock.doubt) }), ...args),
  }),
  'return-of-a-clock-counts-as-downtime': replace(downtimeModule, {
    followWallClock: (follow, clock, ...args) =>
      follow(Object.assign(clock, { setBack: 0 }), ...args),
  }),
  'at-ignores-the-return-of-the-clocks': replace(downtimeModule, { mayBeBehind: () => false }),
  'offset-follows-every-record': replace(downtimeModule, {
    followWallClock: (follow, clock, now, estimate, range) =>
      patch(follow(clock, now, estimate, range), { wallMs: range.earliest }),
  }),
  'reads-resume-before-the-keys-are-gone': replace(downtimeModule, {
    followWallClock: (follow, clock, ...args) => {
      const result = follow(clock, ...args);
      clock.resumedAt = 0;
      return result;
    },
  }),
  'leases-count-downtime': replace(() => import('../../../../lib/kv/database/database.ts'), {
    readLogTime: (_, { now }) => now,
  }),
  'leader-trusts-its-own-clock': replace(clocksModule, {
    PeerClocks: (PeerClocks) =>
      class extends PeerClocks {
        readonly #now: () => number;

        constructor(...[context, peers]: ConstructorParameters<typeof PeerClocks>) {
          super(context, peers);
          this.#now = context.clock.now;
        }

        override findOffsets() {
          const offset = this.readWallClock() - this.#now();
          return { earliest: offset, latest: offset };
        }
      },
  }),
  'followers-read-past-the-gate': replace(gateModule, {
    DowntimeGate: (DowntimeGate) =>
      class extends DowntimeGate {
        override whenOpen(resume: () => void): void {
          resume();
        }
      },
  }),
  'requests-do-not-wait-for-the-time': replace(gateModule, {
    DowntimeGate: (DowntimeGate) =>
      class extends DowntimeGate {
        override admits(...args: Parameters<InstanceType<typeof DowntimeGate>['admits']>) {
          return super.admits(...args) || args[0].length > 0;
        }
      },
  }),
  'delay-starts-at-an-old-time': replace(reportsModule, {
    WallClockReports: (WallClockReports) =>
      class extends WallClockReports {
        override beforeWrites(): void {
          this.beforeJobsChange();
        }
      },
  }),
  'due-job-is-unknown-until-its-entry': replace(reportsModule, {
    WallClockReports: (WallClockReports) =>
      class extends WallClockReports {
        override beforeWrites(
          ...[writes]: Parameters<InstanceType<typeof WallClockReports>['beforeWrites']>
        ) {
          if (writes.some(({ request }) => 'args' in request && request.args.has('delay')))
            super.beforeWrites(writes);
          else this.beforeJobsChange();
        }
      },
  }),
  'new-job-overtakes-the-backlog': replace(
    () => import('../../../../lib/kv/queues/runs/scheduling.ts'),
    { hasDueBacklog: () => false },
  ),
  'older-jobs-are-overtaken': replace(
    () => import('../../../../lib/kv/queues/cleanup/retiming.ts'),
    {
      RETIMING: (rules) => patch(rules, { hasOlderDueJobs: () => false }),
    },
  ),
};
