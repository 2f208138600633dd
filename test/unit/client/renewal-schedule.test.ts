import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import type { LeaseResult, RevokeResult } from '../../../lib/client/common/operations.ts';
import { clientError } from '../../../lib/client/common/request.ts';
import {
  KeepAliveLease,
  type LeaseClient,
} from '../../../lib/client/features/leases/keep-alive-lease.ts';
import {
  GROUP_LEASES_MAX,
  RenewalSchedule,
} from '../../../lib/client/features/leases/renewal-schedule.ts';
import { sleep } from '../../../lib/client/time/clock.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { manualClock } from '../../support/manual-clock.ts';

const STEP_MS = 10;

/** A client that records when it sends the grant and each renewal of a lease. */
class RecordingClient implements LeaseClient {
  readonly clock = manualClock();
  readonly renewals = new RenewalSchedule(this.clock);
  /** The times of the requests, by lease ID. */
  readonly sentAt: number[][] = [];
  readonly failing = new Set<number>();
  latencyMs = (): number => 0;

  async grantLease(ttl: number): Promise<LeaseResult> {
    const lease = this.sentAt.push([this.clock.now()]) - 1;
    await this.#waitForReply();
    return { lease, ttl } as LeaseResult;
  }

  async renewLease(lease: number): Promise<LeaseResult> {
    this.sentAt[lease]?.push(this.clock.now());
    await this.#waitForReply();
    if (this.failing.has(lease)) throw clientError('lease.keep', 'TIMEOUT', 'no reply');
    return { lease } as LeaseResult;
  }

  async revokeLease(): Promise<RevokeResult> {
    return {} as RevokeResult;
  }

  async #waitForReply(): Promise<void> {
    const ms = this.latencyMs();
    if (ms > 0) await sleep(this.clock, ms);
  }

  open(ttlMs: number): Promise<KeepAliveLease> {
    return KeepAliveLease.open(this, ttlMs, {}, this.clock);
  }

  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      await setImmediate();
      this.clock.advance(STEP_MS);
    }
    await setImmediate();
  }
}

test('a lease is renewed within a third of its TTL, whichever leases come and go', async (t) => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const [client, prng] = [new RecordingClient(), new Prng(seed)];
    client.latencyMs = () => STEP_MS * prng.pick([0, 1, 1, 5, 25]);
    const check = async (ttlMs: number): Promise<void> => {
      const lease = await client.open(ttlMs);
      await sleep(client.clock, prng.integer(0, 8000));
      t.false(lease.signal.aborted);
      const times = [...(client.sentAt[lease.id] as number[]), client.clock.now()];
      const gaps = times.slice(1).map((time, i) => time - (times[i] as number));
      t.true(Math.max(...gaps) <= ttlMs / 3, `seed ${seed}, TTL ${ttlMs}: ${gaps}`);
      await lease.close();
    };
    const checks = [];
    for (let i = 0; i < 40; i += 1) {
      checks.push(check(prng.pick([900, 3000, 3000, 6000])));
      await client.run(STEP_MS * prng.integer(0, 30));
    }
    await Promise.all([...checks, client.run(9000)]);
  }
});

test('leases that start at different times are renewed together, by one timer', async (t) => {
  const client = new RecordingClient();
  for (let i = 0; i < 30; i += 1) await Promise.all([client.open(3000), client.run(30)]);
  await client.run(5100);
  for (const [, ...renewals] of client.sentAt)
    t.deepEqual(renewals, [1000, 2000, 3000, 4000, 5000, 6000]);
  t.is(client.clock.firedCount(), 6);
});

test('a lease is not renewed more often for a shorter or a failing lease', async (t) => {
  const client = new RecordingClient();
  const [healthy, failing] = await Promise.all([3000, 3000, 300].map((ttl) => client.open(ttl)));
  client.failing.add(failing?.id as number);
  await client.run(4000);
  t.deepEqual(client.sentAt[0], [0, 1000, 2000, 3000, 4000]);
  t.deepEqual(client.sentAt[1]?.slice(0, 4), [0, 1000, 1250, 1500]);
  t.deepEqual([healthy?.signal.aborted, failing?.signal.aborted], [false, true]);
});

test('a closed lease leaves no timer, and does not bring the next lease forward', async (t) => {
  const client = new RecordingClient();
  await (await client.open(3000)).close();
  await client.run(900);
  await client.open(3000);
  await client.run(1000);
  t.deepEqual(client.sentAt, [[0], [900, 1900]]);
  t.is(client.clock.firedCount(), 1);
});

test('the leases beyond a full group are renewed at their own time', async (t) => {
  const client = new RecordingClient();
  for (let i = 0; i < GROUP_LEASES_MAX; i += 1) await client.open(3000);
  await client.run(400);
  await client.open(3000);
  await client.run(2000);
  t.deepEqual(client.sentAt.slice(-2), [
    [0, 1000, 2000],
    [400, 1400, 2400],
  ]);
});
