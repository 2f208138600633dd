import {
  defer,
  EMPTY,
  filter,
  finalize,
  map,
  merge,
  NEVER,
  type Observable,
  Subject,
  share,
  tap,
} from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ChannelSend } from '../lib/server/channels/messages.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import { PeerClocks } from '../lib/server/peers/peer-clocks.ts';
import {
  answerMachineRequest,
  createMachinePeers,
  PeerTable,
  type ReceivedReport,
} from '../lib/server/peers/peer-table.ts';
import { requestClockEntry } from '../lib/server/queues/wall-clock-reports.ts';
import {
  Applier,
  type ApplyContext,
  type SnapshotInstaller,
} from '../lib/server/service/applier.ts';
import { ApplyDemand } from '../lib/server/service/apply-demand.ts';
import { ExpiryScheduler } from '../lib/server/service/expiry-scheduler.ts';
import { SpaceManager } from '../lib/server/space/manager.ts';
import type { OutputSummary } from '../lib/server/turns/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { deriveStatusChanges, type StatusChanges } from './changes.ts';
import { effect, stage, untilComplete } from './operators/effect.ts';
import { type ServiceSources, serveRequests } from './requests.ts';
import type { SnapshotStage } from './snapshots.ts';

/**
 * The half of a node that applies committed entries and serves clients. It runs either in the Raft
 * thread (`createLocalService`) or in a worker thread (worker/). The returned streams are shared.
 */
export type ClientService = (
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  snapshots: ServiceSnapshots | null,
) => {
  readonly applied$: Observable<readonly Applied[]>;
  /** Inputs for the Raft core. Completes when a graceful shutdown has drained all requests. */
  readonly serviceInput$: Observable<Input>;
  /** The messages that clients send to channels. The event port is in the Raft thread. */
  readonly channelSend$: Observable<ChannelSend>;
};

/** The snapshot operations that the client service needs. */
export type ServiceSnapshots = Omit<SnapshotStage, 'run'>;

/** Creates a client service that runs in the calling thread. */
export function createLocalService(context: ServiceContext): ClientService {
  return (peerMessage$, link$, output$, snapshotter) => {
    const demand = new ApplyDemand(context);
    const applied$ = applyCommitted({ ...context, demand }, output$, snapshotter?.install).pipe(
      share(),
    );
    const changes = deriveStatusChanges(output$);
    const { peers, clocks, tracking$, ...tracked } = trackPeers(context, {
      ...changes,
      peerMessage$,
      link$,
    });
    const sources = { peerMessage$, output$, applied$, ...changes, ...tracked };
    const { spaceManager, space$ } = manageSpace(context, sources, peers, snapshotter);
    const channelSend$ = new Subject<ChannelSend>();
    const publish = (send: ChannelSend): void => channelSend$.next(send);
    const managers = {
      snapshotter,
      spaceManager,
      publish,
      clocks,
      connectedPeers: peers.connected,
    };
    const request$ = serveRequests(context, sources, managers, demand).pipe(share());
    const expiry$ = scheduleExpiry(context, sources, () => requestClockEntry(context, clocks));
    const background$ = merge(tracking$, expiry$, space$);
    const serviceInput$ = merge(request$, background$.pipe(untilComplete(request$)));
    return { applied$, serviceInput$: serviceInput$.pipe(share()), channelSend$ };
  };
}

/**
 * Applies committed entries in order, exactly once, and emits the results in batches.
 *
 * An installed snapshot replaces all earlier entries. The queued entries are then discarded, and an
 * empty batch signals that the state has changed.
 *
 * @param install installs a snapshot. Omit it if the node does not support snapshots.
 */
export function applyCommitted(
  context: ApplyContext,
  output$: Observable<OutputSummary>,
  install?: SnapshotInstaller,
): Observable<readonly Applied[]> {
  return stage((out) => {
    const applier = new Applier(context, out, install);
    return output$.pipe(
      effect((output) => applier.onOutput(output)),
      finalize(() => applier.stop()),
    );
  });
}

/** Emits `ExpiryDue` whenever the leader should append a clock entry, so that TTLs can expire. */
export function scheduleExpiry(
  context: Pick<ServiceContext, 'clock' | 'stateMachine'>,
  { leadership$, applied$ }: StatusChanges & Pick<ServiceSources, 'applied$'>,
  createRequest = (): Input => ({ kind: 'ExpiryDue' }),
): Observable<Input> {
  if (!context.stateMachine.logTime) return EMPTY;
  return stage((out) => {
    const scheduler = new ExpiryScheduler(
      context,
      () => out.next(createRequest()),
      (error) => out.error(error),
    );
    return merge(
      leadership$.pipe(effect(({ status }) => scheduler.onLeadershipChange(status))),
      applied$.pipe(effect(() => scheduler.onApplied())),
    ).pipe(finalize(() => scheduler.stop()));
  });
}

type PeerSources = {
  readonly link$: Observable<LinkEvent>;
  readonly report$: Observable<ReceivedReport>;
};

/**
 * Keeps the table of peers up to date, and connects an embedded machine to it. The returned `link$` and
 * `report$` emit after the table has changed. Subscribe to `tracking$` before the stages that read reports.
 */
function trackPeers(
  context: ServiceContext,
  sources: StatusChanges & Pick<ServiceSources, 'peerMessage$' | 'link$'>,
): PeerSources & {
  readonly peers: PeerTable;
  readonly clocks: PeerClocks;
  readonly tracking$: Observable<never>;
} {
  const { deployment } = context.stateMachine;
  const peers = new PeerTable(context);
  const clocks = new PeerClocks(context, peers);
  deployment?.connect(createMachinePeers(peers, context.clock));
  const link$ = sources.link$.pipe(
    tap((link) => peers.onLink(link)),
    share(),
  );
  const report$ = sources.peerMessage$.pipe(
    map((message) => peers.receive(message)),
    filter((report) => report !== null),
    share(),
  );
  const tracking$ = merge(
    sources.membership$.pipe(effect(({ status }) => peers.onStatus(status))),
    sources.membership$.pipe(effect(({ status }) => clocks.onStatus(status))),
    link$.pipe(effect(({ up }) => up && clocks.poll())),
    report$.pipe(effect((report) => clocks.onReport(report))),
    report$.pipe(effect((report) => answerMachineRequest(peers, deployment, report))),
  ).pipe(finalize(() => clocks.stop()));
  return { peers, clocks, link$, report$, tracking$ };
}

/**
 * Watches the node's disk space. Returns the manager, which the request handler consults, and a
 * stream that runs it. That emits inputs for the Raft core, and fails if reclaiming space hits a
 * disk error.
 */
function manageSpace(
  context: ServiceContext,
  { change$, applied$, report$, link$ }: StatusChanges & ServiceSources & PeerSources,
  peers: PeerTable,
  snapshotter: ServiceSnapshots | null,
): { readonly spaceManager?: SpaceManager; readonly space$: Observable<Input> } {
  const { space } = context;
  if (!space) return { space$: NEVER };
  const input$ = new Subject<Input>();
  const submit = (input: Input): void => input$.next(input);
  const onError = (reason: unknown): void => input$.error(reason);
  const spaceManager = new SpaceManager({ ...context, space, snapshotter, submit, onError }, peers);
  const space$ = defer(() => {
    spaceManager.check();
    return merge(
      input$,
      change$.pipe(effect((change) => spaceManager.onStatusChange(change))),
      applied$.pipe(effect(() => spaceManager.checkSoon())),
      report$.pipe(effect((report) => spaceManager.onReport(report))),
      link$.pipe(effect(() => spaceManager.onLinkChange())),
    );
  }).pipe(finalize(() => spaceManager.stop()));
  return { spaceManager, space$ };
}
