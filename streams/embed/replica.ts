import { join } from 'node:path';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import {
  asapScheduler,
  combineLatest,
  distinctUntilChanged,
  filter,
  firstValueFrom,
  map,
  merge,
  type Observable,
  observeOn,
  ReplaySubject,
  takeUntil,
} from 'rxjs';
import { clientErrorReply, RaftmqError } from '../../lib/client/common/error.ts';
import { type AdapterOptions, MachineAdapter } from '../../lib/machine/adapter.ts';
import type { AnyMachine } from '../../lib/machine/definition.ts';
import type { EmbeddedNode } from '../../lib/server/embed/embedded-node.ts';
import type { RunNode } from '../../lib/server/embed/node-control.ts';
import { createOpener } from '../../lib/server/embed/open-machine.ts';
import type { EmbeddedOptions } from '../../lib/server/embed/options.ts';
import { startEmbedded } from '../../lib/server/embed/start.ts';
import { type VerifyContext, verifyState } from '../../lib/server/embed/verify-state.ts';
import {
  enableVersions,
  findCommonVersion,
  type UpgradeContext,
  waitForUpgrade,
} from '../../lib/server/embed/versions.ts';
import type { MemberOptions } from '../../lib/server/startup/join.ts';
import { assert } from '../../lib/util/assert.ts';
import { isDivergence } from '../../lib/util/errors.ts';
import { rateLimited } from '../../lib/util/logger.ts';
import type { RunningNode } from '../startup/run-node.ts';
import { whenIdle } from './idle.ts';
import { runWhileLeader } from './leader-work.ts';
import { observeMembers, observeRole, observeState, observeView } from './observe.ts';
import { runEmbedded } from './run-embedded.ts';
import type { Replica } from './types.ts';

type AnyReplica = Replica<unknown, unknown, unknown>;

/** Starts a node that replicates `machine` on this thread. */
export async function startReplica(
  machine: AnyMachine,
  options: EmbeddedOptions,
  createAdapter = (adapterOptions: AdapterOptions) => new MachineAdapter(machine, adapterOptions),
): Promise<{ readonly replica: AnyReplica; readonly node: RunningNode }> {
  const { config, id } = options;
  const logger = rateLimited(options.logger, { by: ['handler'], burst: 5 });
  let node = null as RunningNode | null;
  let failure: Error | null = null;
  const commonVersion = (absent?: number): number =>
    node ? findCommonVersion(node, id, machine.version ?? 1, absent) : 0;
  const isConnected = (peer: number): boolean => node?.machineVersions().has(peer) ?? false;
  const { changed$, onChange } = createChangeNotifier();
  const adapter = createAdapter({
    logger,
    sessionsMax: config.client.sessions,
    commonVersion,
    soleDirectory:
      config.nodes.length === 1 && !options.join ? join(config.data, `${id}`) : undefined,
    isMember: (peer) => node?.status()?.configuration.members.some((it) => it.id === peer) ?? true,
    onChange,
    onFailure: (error) => {
      failure = error;
      node?.stop().catch(() => {}); // `closed` reports the error.
    },
    pause: yieldToEventLoop,
  });
  const run: RunNode = async (lock) => {
    const openStateMachine = createOpener(machine, adapter, options);
    const control = await runEmbedded({ ...options, openStateMachine }, lock, (running) => {
      node = running;
    });
    void control.closed
      .catch((error: unknown) => {
        if (isDivergence(error)) adapter.checks.failure = error;
      })
      .then(() => changed$.complete());
    return control;
  };
  const stopping$ = new ReplaySubject<void>(1);
  const embedded = await startEmbedded(options, run, {
    hasQueues: false,
    onStopping: () => stopping$.next(),
    afterSync: (client) =>
      untilServing({ client, adapter, commonVersion, isConnected }, changed$, stopping$),
    onStopped: () => {
      if (failure) throw failure;
    },
  });
  assert(node !== null, 'the node has started');
  const replica = assemble(embedded, { node, adapter, changed$, stopping$, logger });
  const versionContext = { client: replica.client, adapter, commonVersion };
  replica.whileLeader(({ signal }) => enableVersions(versionContext, signal));
  whenIdle(adapter, changed$)
    .pipe(takeUntil(stopping$))
    .subscribe(() => adapter.digestCurrentState());
  return { replica, node };
}

/** `changed$` emits on subscription, and then once for all the batches of an event loop iteration. */
function createChangeNotifier() {
  const changed$ = new ReplaySubject<void>(1);
  changed$.next();
  let isNotifying = false;
  const onChange = (): void => {
    if (isNotifying) return;
    isNotifying = true;
    setImmediate(() => {
      isNotifying = false;
      changed$.next();
    });
  };
  return { changed$, onChange };
}

/** Resolves once a node that has caught up has the state that its application expects. */
async function untilServing(
  context: UpgradeContext & VerifyContext,
  changed$: Observable<void>,
  stopping$: Observable<void>,
): Promise<void> {
  const { adapter } = context;
  const stopped = new AbortController();
  stopping$.subscribe(() => {
    stopped.abort(new RaftmqError('ready', clientErrorReply('CLOSED', 'the node has stopped')));
  });
  // Until the first leader has logged the initial state, a node has only its own result of `initial`.
  const initialized$ = changed$.pipe(filter(() => adapter.enabledMachineVersion > 0));
  await firstValueFrom(merge(initialized$, stopping$));
  stopped.signal.throwIfAborted();
  if (adapter.comparesAtStart) await verifyState(context);
  await waitForUpgrade(context, stopped.signal);
}

type Parts = Pick<MemberOptions, 'logger'> & {
  readonly node: RunningNode;
  readonly adapter: MachineAdapter;
  readonly changed$: Observable<void>;
  readonly stopping$: Observable<void>;
};

function assemble(
  embedded: EmbeddedNode,
  { node, adapter, changed$, stopping$, logger }: Parts,
): AnyReplica {
  const role$ = observeRole(node.status$);
  // Once an entry of its own term is applied, the leader's state includes every earlier command.
  const leaderTerm$ = combineLatest([role$, changed$]).pipe(
    map(([{ role, term }]) =>
      role === 'leader' && adapter.bookkeeping.term === term ? term : null,
    ),
    distinctUntilChanged(),
    observeOn(asapScheduler),
    takeUntil(stopping$),
  );
  const state$ = observeState(adapter, embedded.ready, changed$, logger);
  return {
    ...embedded,
    ...embedded.client.machine(adapter.machineName),
    select: <View>(view: (state: unknown) => View) => observeView(state$, view),
    role$,
    members$: observeMembers(node.status$),
    whileLeader: (work) => runWhileLeader(leaderTerm$, work, logger),
  };
}
