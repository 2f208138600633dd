import { majority } from '../util/majority.ts';
import { type Failure, failure } from './error.ts';
import { isThere, type Nodes, together } from './nodes.ts';
import { type Absence, absenceAt } from './probe.ts';

/** A node that was started a moment ago may not be the last one. */
const YOUNG_MS = 10_000;

/** Why a cluster does not answer, and whether that stays so unless somebody starts nodes. */
export type Outage = { readonly failure: Failure; readonly isCertain: boolean };

type Missing = Absence & { readonly id: number | null; readonly endpoint: string };

/** @returns null if there is a majority. @param awaitsStart whether one of which no node is there may be about to start. */
export async function outageOf(nodes: Nodes, awaitsStart: boolean): Promise<Outage | null> {
  const voters = nodes.voters();
  const needed = majority(voters.length);
  const away = voters.filter((one) => !isThere(one));
  if (voters.length - away.length >= needed) return null;
  const missing = await Promise.all(
    away.map(async ({ id, endpoint }) => ({ id, endpoint, ...(await absenceAt(endpoint)) })),
  );
  const failure = failureOf(missing, voters.length, needed);
  const gone = missing.filter((one) => one.isCertain).length;
  if (voters.length - gone >= needed) return { failure, isCertain: false };
  if (away.length === voters.length) return { failure, isCertain: !awaitsStart };
  const there = voters.filter((voter) => !away.includes(voter));
  const youngest = Math.max(...there.map((one) => one.startedAtMs ?? Infinity));
  return { failure, isCertain: performance.now() - youngest > YOUNG_MS };
}

function failureOf(missing: readonly Missing[], all: number, majority: number): Failure {
  const why = together(missing.map(({ reason, endpoint }) => [reason, endpoint]))
    .map(([reason, endpoints]) => reason.replace('{at}', endpoints))
    .join('; ');
  const there = all - missing.length;
  if (there === 0) return failure('UNREACHABLE', `no node could be reached: ${why}`);
  const count = `${there} of ${all} nodes ${there === 1 ? 'answers' : 'answer'}`;
  const message = `${count}, and it takes ${majority}: start ${whom(missing, majority - there)} (${why})`;
  return failure('NO_LEADER', message);
}

function whom(missing: readonly Missing[], needed: number): string {
  const ids = missing.map(({ id, endpoint }) => id ?? endpoint);
  if (missing.length === needed) return `node ${ids.join(' and ')}`;
  return needed === 1 ? `node ${ids.join(' or ')}` : `${needed} of the nodes ${ids.join(', ')}`;
}
