import type { SubmitOptions } from '../../common/request.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { WatchManager } from './watches.ts';

const WATCH_QUERY: SubmitOptions = { isUpkeep: true, isPatient: true };

/** Creates the manager of a client's watches, and lets it share what it learns with the monitor. */
export function createWatchManager(coordinator: Coordinator): WatchManager {
  const { platform, settings, auth, closure, stalls, nodes, monitor } = coordinator;
  const watches = new WatchManager(
    {
      platform,
      auth,
      closure,
      stalls,
      submit: (op, args) => coordinator.submit(op, args, WATCH_QUERY),
      clusterId: () => nodes.cluster.clusterId,
      distances: {
        listNearest: (exceptId) => nodes.listNearest(exceptId),
        measure: (id) =>
          monitor.poller.requestStatuses(nodes.connected().filter((it) => it.id === id)),
      },
      locateEvents: (member) => nodes.connections.locateEvents(member),
      onStatus: (status) => monitor.schedule.onWatchStatus(status),
    },
    settings,
  );
  monitor.schedule.isWatching = () => watches.isAnyOpen;
  monitor.onRevision = (rev) => watches.observeClusterRev(rev);
  return watches;
}
