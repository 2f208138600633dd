import { committedClusterId } from '../../raft/state/configurations.ts';
import type { SimServer } from '../env/node.ts';
import type { Ask } from '../history/operation.ts';
import { changed, type Plan } from '../plan.ts';
import { chanceOf } from '../prng.ts';
import { Simulation } from '../simulation.ts';
import { rule, Violation } from '../violation.ts';
import { FAULT_NAMES } from './kinds.ts';

/** All that the new cluster has to come to comes within so long. */
const WITHIN_MS = 60_000;
/** What is asked of it once more, at most, of each kind. */
const KEPT_MAX = 4;
/** So many sessions are opened, at the entries where the old cluster had its first ones. */
const SESSIONS = 60;

/**
 * In some runs the cluster is founded anew in the end, under its old name and at its old addresses. One
 * server comes back with its disk of before, and clients go on with what they know: that server must be
 * refused, and end; no write that was meant for the old cluster may be done in the new one, neither
 * before that has its history nor after.
 */
export async function foundAnew(old: Simulation): Promise<void> {
  const { plan } = old;
  const history = historyOf(old);
  const relic = relicOf(old);
  if (!plan.endings.includes('relic') || plan.size < 3 || history === null || !relic) return;
  const asks = oldAsks(old, history);
  const next = new Simulation(quietened(plan), old.subject);
  const { id } = relic;
  const server = next.server(id);
  const others = next.servers.filter((one) => one !== server);
  next.judge.forgotten.add(id);
  for (const one of others) one.start();
  const areKnown = (): boolean => others.every((one) => others.every((other) => one.knows(other)));
  await must(next, areKnown, 'they know each other');
  await askAll(next, others, asks);
  server.copy(relic);
  server.start();
  await must(next, () => next.gone.has(id), `n${id} ends, which has data of before`);
  await askAll(next, others, asks);

  server.wipe();
  next.judge.forgotten.delete(id);
  next.gone.delete(id);
  server.start();
  await must(next, () => historyOf(next) !== null, 'it has a history');
  rule(historyOf(next) !== history, 'the cluster that was founded anew has the old history');
  await occupy(next, others);
  await askAll(next, next.servers, asks);
  old.faults.relic += 1;
  old.judge.places.refusedRelic += 1;
  old.tell('noted', id, `the cluster was founded anew: ${next.fingerprint.hash}`);
}

/** Null if some server that runs knows of none yet. */
function historyOf({ servers }: Simulation): number | null {
  const all = servers.flatMap(({ state }) => (state ? [committedClusterId(state)] : []));
  return all.includes(null) ? null : (all[0] ?? null);
}

/** What clients of the cluster as it was go on to ask, which must not be done. */
function oldAsks({ committed, clients }: Simulation, history: number): readonly Ask[] {
  const begun = committed.find((entry) => entry.history !== undefined)?.index ?? 0;
  const kept = (op: string, name: string): readonly number[] =>
    clients.operations
      .flatMap(({ ask, answer }) =>
        (ask as Ask).op === op && answer.kind === 'ok' ? [answer.reply] : [],
      )
      .filter(({ index }) => Number(index) > begun)
      .map((reply) => Number(reply[name]))
      .slice(0, KEPT_MAX);
  const write = { op: 'put', key: 'k1', value: 'of the old cluster' };
  return [
    { ...write, history } as Ask,
    ...kept('session.open', 'session').map((session) => ({ ...write, session, seq: 1000 })),
    ...kept('lease.grant', 'lease').flatMap((lease) => [
      { ...write, lease },
      { op: 'lease.keep', lease },
    ]),
  ];
}

/** Some server that knows the others by their data, whoever votes now. */
function relicOf({ servers, lost, gone, plan }: Simulation): SimServer | null {
  const founders = servers.filter(({ id }) => id <= plan.size);
  const able = founders.filter((one) => {
    const knows = (other: SimServer): boolean => other === one || one.knows(other);
    return !lost.has(one.id) && !gone.has(one.id) && founders.every(knows);
  });
  return able.length === 0 ? null : chanceOf(plan.seed, 'relic').pick(able);
}

/** The same cluster on new disks, and nothing goes wrong. */
function quietened(plan: Plan): Plan {
  const without = FAULT_NAMES.filter((fault) => fault !== 'drift');
  const quiet = changed(plan, { keep: [], without });
  return {
    ...quiet,
    seed: (plan.seed ^ 0x5bd1e995) >>> 0,
    spares: [],
    disksBefore: plan.disksBefore + 1,
    clients: {
      ...quiet.clients,
      pendingRequests: 10_000,
      ttlMs: 10 * WITHIN_MS,
      isWatched: false,
      hasPrograms: false,
    },
  };
}

function must(sim: Simulation, isTrue: () => boolean, what: string): Promise<void> {
  return sim.must(WITHIN_MS, isTrue, () => `after the cluster was founded anew: not that ${what}`);
}

async function occupy(sim: Simulation, [server]: readonly SimServer[]): Promise<void> {
  for (let i = 0; i < SESSIONS; i += 1) {
    const ask = { op: i % 2 === 0 ? 'session.open' : 'lease.grant', ttl: 10 * WITHIN_MS };
    sim.clients.askOnce(server?.id ?? 1, ask, WITHIN_MS);
  }
  await must(sim, () => sim.clients.open === 0, 'new clients are answered');
}

/** Old clients ask every server, as if nothing had happened. */
async function askAll(
  sim: Simulation,
  servers: readonly SimServer[],
  asks: readonly Ask[],
): Promise<void> {
  const { clients, plan } = sim;
  const before = clients.operations.length;
  const timeoutMs = plan.settings.electionMsMax * 20;
  for (const { id } of servers) for (const ask of asks) clients.askOnce(id, ask, timeoutMs);
  await must(sim, () => clients.open === 0, 'old clients are answered');
  const done = clients.operations.slice(before).find(({ answer }) => answer.kind === 'ok');
  const what = `what was meant for the cluster of before is done: ${JSON.stringify(done?.ask)}`;
  if (done) throw new Violation('history', what);
}
