import { setTimeout as sleep, setImmediate as yieldToEventLoop } from 'node:timers/promises';
import {
  asapScheduler,
  combineLatest,
  distinctUntilChanged,
  firstValueFrom,
  map,
  observeOn,
  ReplaySubject,
  takeUntil,
} from 'rxjs';
import type { Config } from '../../config/schema.ts';
import type { Client } from '../../lib/client/client.ts';
import { RaftmqError } from '../../lib/client/error.ts';
import { type AdapterOptions, MachineAdapter } from '../../lib/machine/adapter.ts';
import { type AnyMachine, checkDefinition, type Machine } from '../../lib/machine/definition.ts';
import { nodeCredentials } from '../../lib/server/node-credentials.ts';
import { rateLimited } from '../../lib/util/logger.ts';
import { type MemberOptions, runMember } from '../join.ts';
import type { RunningNode } from '../run-node.ts';
import { runWhileLeader } from './leader-work.ts';
import { removeSelf } from './leave.ts';
import { observeMembers, observeRole, observeView } from './observe.ts';
import { resolveOptions } from './options.ts';
import type { Replica, ReplicateOptions } from './types.ts';

/** The interval at which the leader checks whether every member runs a newer version. */
const VERSION_CHECK_MS = 200;
/** Stopping waits this long for the replies to this replica's pending calls. */
const STOP_WAIT_MS = 1000;

/**
 * Starts a node that replicates `machine`. It resolves once the node is running, without waiting
 * for a leader, so the nodes of a cluster can be started one after another.
 *
 * @throws {ConfigError} if the machine or an option is invalid.
 * @throws {StorageError} if the data directory belongs to another node or machine, or is damaged.
 * @throws {TransportError} if a port cannot be bound.
 */
export async function replicate<State, Commands, Queries>(
  machine: Machine<State, Commands, Queries>,
  options: ReplicateOptions,
): Promise<Replica<State, Commands, Queries>> {
  const definition = checkDefinition(machine);
  const replica = await startReplica(definition, resolveOptions(definition.name, options));
  return replica as Replica<State, Commands, Queries>;
}

type AnyReplica = Replica<unknown, unknown, unknown>;

/** Like `replicate`, with the options of a node. */
export async function startReplica(
  machine: AnyMachine,
  options: MemberOptions & Pick<AdapterOptions, 'onDigest'>,
): Promise<AnyReplica> {
  const { config, id, onDigest } = options;
  const logger = rateLimited(options.logger, { by: ['handler'], burst: 5 });
  let node: RunningNode | null = null;
  const commonVersion = (): number =>
    node ? findCommonVersion(node, id, machine.version ?? 1) : 0;
  const changed$ = new ReplaySubject<void>(1);
  let isNotifying = false;
  // One notification covers all the batches of an event loop iteration.
  const onChange = (): void => {
    if (isNotifying) return;
    isNotifying = true;
    setImmediate(() => {
      isNotifying = false;
      changed$.next();
    });
  };
  const sessionsMax = config.client.sessions;
  const adapter = new MachineAdapter(machine, {
    logger,
    sessionsMax,
    commonVersion,
    onChange,
    onDigest,
    pause: yieldToEventLoop,
  });
  changed$.next();
  // Programs that never call `replicate` do not pay for loading the client library.
  const { connect } = await import('../../lib/client/client.ts');
  node = await runMember({ ...options, openStateMachine: async () => adapter });
  // `closed` is reported by the replica, which does not exist yet.
  node.closed.catch(() => {});
  await firstValueFrom(node.status$, { defaultValue: null });
  const client = connect(createClientOptions(config, node));
  const replica = assemble({ id, node, client, adapter, changed$, logger });
  replica.whileLeader(({ signal }) => enableVersions(client, adapter, commonVersion, signal));
  return replica;
}

type Parts = Pick<MemberOptions, 'id' | 'logger'> & {
  readonly node: RunningNode;
  readonly client: Client;
  readonly adapter: MachineAdapter;
  readonly changed$: ReplaySubject<void>;
};

function assemble({ id, node, client, adapter, changed$, logger }: Parts): AnyReplica {
  const stopping$ = new ReplaySubject<void>(1);
  const closed = node.closed.finally(() => {
    stopping$.next();
    changed$.complete();
    return client.close();
  });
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
  const stop = async (): Promise<void> => {
    stopping$.next();
    await client.close({ waitMs: STOP_WAIT_MS });
    await Promise.all([node.stop(), closed]);
  };
  let removal: Promise<void> | null = null;
  return {
    ...client.machine(adapter.machineName),
    id,
    select: (view) => observeView(changed$.pipe(map(() => adapter.state)), view),
    role$,
    members$: observeMembers(node.status$),
    whileLeader: (work) => runWhileLeader(leaderTerm$, work, logger),
    client,
    closed,
    stop,
    leave: async () => {
      // Concurrent calls share one removal. After a failure, the next call starts a new one.
      removal ??= removeSelf(id, node, client).catch((error: unknown) => {
        removal = null;
        throw error;
      });
      await removal;
      await Promise.race([closed, sleep(STOP_WAIT_MS, undefined, { ref: false })]);
      await stop();
    },
  };
}

/** Calls go through this node, which forwards commands to the leader and serves queries itself. */
function createClientOptions({ access, listen }: Config, { endpoints }: RunningNode) {
  // Behind NAT, the advertised address may not be reachable from this host.
  const host = LOOPBACK_BY_WILDCARD.get(listen.host) ?? listen.host;
  const port = endpoints.client.slice(endpoints.client.lastIndexOf(':'));
  const bracketed = host.includes(':') && !host.startsWith('[') ? `[${host}]` : host;
  return {
    endpoints: [host === '' ? endpoints.client : `tcp://${bracketed}${port}`],
    follow: false,
    ...nodeCredentials(access),
  };
}

const LOOPBACK_BY_WILDCARD: ReadonlyMap<string, string> = new Map([
  ['*', '127.0.0.1'],
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
  ['[::]', '::1'],
]);

/** A member that is not connected may run any version, so it holds the others back. */
function findCommonVersion(node: RunningNode, id: number, ownVersion: number): number {
  const peers = node.status()?.configuration.members.filter((member) => member.id !== id);
  const versions = node.machineVersions();
  return peers ? Math.min(ownVersion, ...peers.map((peer) => versions.get(peer.id) ?? 0)) : 0;
}

/** Logs the initial state of a new cluster, and later each version that all members run. */
async function enableVersions(
  client: Client,
  adapter: MachineAdapter,
  commonVersion: () => number,
  signal: AbortSignal,
): Promise<void> {
  const { machineName: machine, machineVersion, initialState } = adapter;
  while (adapter.enabledMachineVersion < machineVersion) {
    const isNew = adapter.enabledMachineVersion === 0;
    const args = isNew
      ? { machine, version: machineVersion, state: initialState }
      : { machine, version: commonVersion() };
    if (args.version > adapter.enabledMachineVersion) {
      await client.request('machine.enable', args, { signal }).catch((error: unknown) => {
        // Other errors mean that the leader or the members have changed, so the next check decides.
        if (!(error instanceof RaftmqError) || error.code === 'TOO_LARGE') throw error;
      });
    }
    await sleep(VERSION_CHECK_MS, undefined, { signal });
  }
}
