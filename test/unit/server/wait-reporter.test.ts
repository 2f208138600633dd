import test from 'ava';
import { WaitReporter } from '../../../lib/server/peers/wait-reporter.ts';
import { createMember } from '../../../lib/sim/identity.ts';
import { formatLogMessage } from '../../../lib/util/log-messages.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { idleOutput } from '../../support/idle-output.ts';

/** Returns node 1 of three, and a function that lets intervals pass and returns what they logged. */
function createNode() {
  const lines: string[] = [];
  const logger = createLogger((_, event, fields) =>
    lines.push(formatLogMessage(event, fields).text),
  );
  const peers = {
    status: idleOutput({ leader: null }).status,
    awaitedNodes: [] as number[],
    hasNoMembers: false,
    member: (id: number) => ({ ...createMember(id), peer: `tcp://host${id}:7000` }),
  };
  const reporter = new WaitReporter({ logger }, peers);
  const pass = (intervals: number, connected: number[] = []): string[] => {
    for (let i = 0; i < intervals; i += 1) reporter.onInterval(new Set(connected));
    return lines.splice(0);
  };
  return { peers, reporter, pass };
}

test('a node without a majority names the missing nodes after one interval, and rarely again', (t) => {
  const { pass } = createNode();
  t.deepEqual(pass(1), []);
  t.regex(`${pass(1)}`, /majority of the nodes 1,2,3: cannot reach node 2,3 at tcp:..host2:7000,/);
  t.deepEqual(pass(14), []);
  t.is(pass(1).length, 1);
});

test('a node with a majority reports only an election that is overdue', (t) => {
  const { pass, reporter } = createNode();
  t.deepEqual(pass(5, [2]), []);
  reporter.onStatus({ leader: 2 });
  t.deepEqual(pass(5, [2]), []);
  t.regex(`${pass(1, [2])}`, /waiting for a leader, although a majority/);
});

test('a node that waits to bootstrap reports each change of the missing nodes', (t) => {
  const { pass, peers } = createNode();
  peers.awaitedNodes = [2, 3];
  t.regex(`${pass(2)}`, /^waiting for node 2,3 before creating/);
  peers.awaitedNodes = [3];
  t.regex(`${pass(1, [2])}`, /^waiting for node 3 before creating/);
});
