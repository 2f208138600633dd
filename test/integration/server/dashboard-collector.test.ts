import test from 'ava';
import { XPublisher } from 'zeromq';
import { NO_SECRET } from '../../../lib/auth/secret.ts';
import { ClientAuth } from '../../../lib/client/platform/auth.ts';
import { BACKLOG_TOPIC_PREFIX } from '../../../lib/protocol/dashboard-events.ts';
import { ReportCollector } from '../../../lib/server/http/dashboard/collector.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';

/** Listens until a subscriber asks for a backlog with another topic than `previous`, and returns it. */
async function acceptOnce(endpoint: string, previous: string | null): Promise<string> {
  const socket = new XPublisher({ linger: 0, receiveTimeout: 30_000 });
  await eventually(() =>
    socket.bind(endpoint).then(
      () => true,
      () => false,
    ),
  );
  try {
    for (;;) {
      const message = String((await socket.receive())[0]);
      if (message.startsWith(`\x01${BACKLOG_TOPIC_PREFIX}`) && message !== previous) return message;
    }
  } finally {
    socket.close();
  }
}

test('the dashboard asks a node for its timeline again after a disconnection', async (t) => {
  const events = `tcp://127.0.0.1:${(await freePorts(1))[0]}`;
  const collector = new ReportCollector(new ClientAuth({ secret: NO_SECRET }), () => {});
  t.teardown(() => collector.setMembers([]));
  collector.setMembers([{ id: 1, events }]);
  const first = await acceptOnce(events, null);
  await t.notThrowsAsync(acceptOnce(events, first));
});
