import type { Input } from '../../lib/raft/input.ts';
import type { MembershipChange } from '../../lib/raft/membership/change.ts';
import { votersOnly } from '../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { RaftSettings } from '../../lib/raft/settings.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { HashedLog } from '../sim/checkers/hashed-log.ts';
import { Oracle } from '../sim/checkers/safety.ts';
import { entries, SETTINGS } from '../unit/raft/builders.ts';
import { add } from '../unit/raft/membership-fixture.ts';
import { proposed } from '../unit/raft/test-node.ts';
import { elect, run, ScenarioCluster, settle } from './commands.ts';
import { formatEnvelope, formatNode } from './format.ts';
import { LoadRun } from './load.ts';
import { ModelNode } from './model-node.ts';
import {
  createFilter,
  linksBetween,
  parse,
  parseLink,
  parseNodeId,
  parseRequestIds,
  type ScriptCommand,
  type ScriptLine,
  type ScriptLink,
} from './script.ts';

/**
 * Runs scenario scripts, in the style of etcd's data-driven interaction tests. Nothing happens
 * without a command: messages stay queued until they are delivered, disks sync only on request, and
 * clocks do not advance. Every turn checks all node and cluster invariants.
 *
 *     cluster 3 n1=1,1,2 n1.term=3 n1.vote=n2 inflightMessagesMax=1
 *                            create n1 to n3 with these logs (as terms), terms, votes and settings
 *     cluster 3 spares=2     also create n4 and n5, which are not members
 *     cluster 3 version=10   enable this cluster version
 *     cluster 3 bootstrap=all
 *                            create the cluster only if every node is present
 *
 *     timeout n1             advance the clock of n1 to its next deadline and run a turn
 *     propose n1 7 8..10     propose commands with request IDs 7 to 10
 *     read n1 9              request a linearizable read with request ID 9
 *     leaseRead n1 9         request a lease read with request ID 9
 *     transfer n1 n2 8       request a leadership transfer to n2 with request ID 8
 *     change n1 7 voter:n4 remove:n2
 *                            request a membership change with request ID 7; the other changes
 *                            are learner:n4, promote:n4 and demote:n2
 *     sync n1 [jobs]         complete all pending disk jobs, or this many
 *     crash n1 [jobs]        crash n1, losing all pending disk jobs except this many
 *     restart n1             restart n1 from its disk
 *     room n1 50             report room for 50 more bytes of entries, or `ample` room
 *     ready n1 3             report that n1 has applied entry 3, and still has disk space
 *
 *     deliver n1->n2 [Kind]  deliver the matching messages in one turn; `n2` matches any sender
 *     repeat n1->n2 [Kind]   deliver the matching messages and keep a copy queued
 *     drop n1->n2 [Kind]     drop the matching messages
 *     dropAll n1             drop all queued messages to and from n1
 *     hold n1->n2 [Kind]     hold the matching messages back until `release`
 *     holdFirst n1->n2       hold back only the first of them
 *     cut n1->n2 n3-n4 n5    cut one direction, both directions, or all links of a node
 *     heal [n1->n2 n3-n4]    restore these links, or all links
 *     linkUp n1->n2 n3       report these links to their senders as established
 *     linkDown n1->n2 n3     report these links to their senders as closed
 *     pingUp n1->n2 n3       report that pings on these links are answered; `pingDown` is the opposite
 *
 *     wait 300 [n2 n3]       advance clocks by 300 ms without running turns
 *     run 300 [n2 n3]        run for 300 ms with instant messages and disks; print leader changes
 *     load 900 n1.disk=300   run for 900 ms with writes and with slow parts (see load.ts)
 *     elect n1 n2 n3         elect n1 with the votes of n2 and n3; its first messages are queued,
 *                            and its no-op entry is not durable yet
 *     settle [n1 n2]         deliver messages and sync disks until idle, then print the nodes
 *     exchange [n1 n2]       like `settle`, but print the messages instead
 *     show [n1 n2]           print the nodes
 *
 * Separate commands on one line with `;`. A line that starts with `quietly` prints nothing.
 */
export class ScenarioRunner {
  readonly cluster = new ScenarioCluster();
  #oracle: Oracle | null = null;

  /** Runs a script and returns it with the actual output of each block after a `----` line. */
  transcribe(script: string): string {
    const printed = parse(script).map(({ source, lines }) => {
      const results = lines.flatMap((line) => this.#runLine(line));
      return [...source, ...(results.length > 0 ? ['----', ...results] : [])].join('\n');
    });
    return `${printed.join('\n\n')}\n`;
  }

  /** Runs a script and discards its output. */
  run(script: string): void {
    for (const { lines } of parse(script)) for (const line of lines) this.#runLine(line);
  }

  /** @throws {InvariantViolation} If one of these nodes lacks a committed entry. */
  checkCommittedEntries(ids: readonly NodeId[]): void {
    for (const id of ids) this.#oracle?.checkHasCommitted(this.cluster.node(id));
  }

  /** The running nodes that consider themselves the leader. */
  get leaders(): readonly NodeId[] {
    const { cluster } = this;
    const isLeader = (id: NodeId): boolean => cluster.node(id).status.role === 'leader';
    return cluster.ids.filter((id) => cluster.isUp(id) && isLeader(id));
  }

  #runLine({ isQuiet, commands }: ScriptLine): readonly string[] {
    const printed = commands.flatMap((command) => {
      const { events } = this.cluster;
      const start = events.length;
      const handler = COMMANDS[command.verb];
      if (!handler) throw new Error(`unknown command: ${command.verb}`);
      const output = handler(this, command);
      return Array.isArray(output) ? output : events.slice(start);
    });
    return isQuiet ? [] : printed;
  }

  /** Creates the nodes of the cluster. */
  bootstrap(size: number, options: ReadonlyMap<string, string>): void {
    const voters = Array.from({ length: size }, (_, i) => i + 1);
    const spares = Number(options.get('spares') ?? 0);
    const version = options.get('version');
    const configuration = { ...votersOnly(voters), ...(version && { version: Number(version) }) };
    const oracle = new Oracle(this.cluster.nodes, new Set(), configuration);
    this.#oracle = oracle;
    // A model node does not load entries from its disk, so its cache must keep them.
    const settings = { ...SETTINGS, releasesEntries: false, ...parseSettings(options) };
    for (let id = 1; id <= size + spares; id += 1) {
      const log = entries(options.get(`n${id}`) ?? '');
      const term = Number(options.get(`n${id}.term`) ?? log.at(-1)?.term ?? 0);
      const vote = options.get(`n${id}.vote`);
      const hard = { term, vote: vote ? parseNodeId(vote) : null };
      const nodeConfiguration = id <= size ? configuration : votersOnly([]);
      const disk = { hard, log: new HashedLog(configuration, log) };
      const needsAllVoters = options.get('bootstrap') === 'all';
      const setup = { id, configuration: nodeConfiguration, settings, disk, needsAllVoters };
      this.cluster.nodes.set(id, new ModelNode(setup, oracle));
    }
  }

  /** Formats the state of the named nodes, or of all nodes, skipping those that are down. */
  show(args: readonly string[]): readonly string[] {
    const { cluster } = this;
    const ids = this.parseNodes(args).filter((id) => cluster.isUp(id));
    return ids.map((id) => {
      const { status, log } = cluster.node(id);
      return formatNode(status, (index) => log.termAt(index));
    });
  }

  /** Parses node names. An empty list means all nodes. */
  parseNodes(args: readonly string[]): readonly NodeId[] {
    return args.length > 0 ? args.map(parseNodeId) : this.cluster.ids;
  }

  /**
   * Parses links: `n1->n2` is one direction, `n1-n2` is both, and `n1` is all links of that node.
   */
  links(args: readonly string[]): readonly ScriptLink[] {
    return args.flatMap((arg) => {
      if (arg.includes('->')) return [parseLink(arg)];
      const [node, other] = arg.split('-').map(parseNodeId) as [NodeId, NodeId?];
      const others = other === undefined ? this.cluster.ids.filter((id) => id !== node) : [other];
      return linksBetween(node, others);
    });
  }

  /** Removes and returns the queued messages that match, and throws if there are none. */
  take(args: readonly string[]): readonly Envelope[] {
    const matching = this.cluster.queue.take(createFilter(args));
    if (matching.length === 0) throw new Error(`no queued message matches ${args.join(' ')}`);
    return matching;
  }

  deliver([link = '']: readonly string[], envelopes: readonly Envelope[]): void {
    this.cluster.deliver(parseLink(link).to as NodeId, envelopes);
  }

  /** Reports a change of each link to its sender, unless that node is down. */
  reportLinks(
    args: readonly string[],
    up: boolean,
    kind: 'LinkChanged' | 'PingChanged' = 'LinkChanged',
  ): void {
    for (const { from, to } of this.links(args)) {
      if (from === null || to === null || !this.cluster.isUp(from)) continue;
      this.cluster.turn(from, [{ kind, peer: to, up }]);
    }
  }

  submit([node]: readonly string[], input: Input): void {
    this.cluster.turn(parseNodeId(node), [input]);
  }
}

/** Runs a command. If it returns lines, they are printed instead of the events that it caused. */
type CommandHandler = (runner: ScenarioRunner, command: ScriptCommand) => unknown;

const COMMANDS: Readonly<Record<string, CommandHandler>> = {
  cluster: (runner, { args, options }) => runner.bootstrap(Number(args[0]), options),

  timeout: ({ cluster }, { args }) => cluster.timeout(parseNodeId(args[0])),
  propose: (runner, { args }) => runner.submit(args, proposed(parseRequestIds(args.slice(1)))),
  read: (runner, { args }) =>
    runner.submit(args, { kind: 'ReadIndexRequested', requestIds: parseRequestIds(args.slice(1)) }),
  leaseRead: (runner, { args }) => {
    const requestIds = parseRequestIds(args.slice(1));
    runner.submit(args, { kind: 'ReadIndexRequested', requestIds, byLease: true });
  },
  transfer: (runner, { args }) =>
    runner.submit(args, {
      kind: 'TransferRequested',
      requestId: Number(args[2]),
      to: parseNodeId(args[1]),
    }),
  change: (runner, { args }) => {
    const changes = args.slice(2).map(parseChange);
    runner.submit(args, { kind: 'ReconfigureRequested', requestId: Number(args[1]), changes });
  },
  sync: ({ cluster }, { args: [id, jobs] }) => {
    const start = cluster.events.length;
    const envelopes = cluster.sync(parseNodeId(id), jobs === undefined ? undefined : Number(jobs));
    return [
      ...envelopes.map((envelope) => `  sends ${formatEnvelope(envelope)}`),
      ...cluster.events.slice(start),
    ];
  },
  crash: ({ cluster }, { args: [id, jobs = 0] }) =>
    cluster.node(parseNodeId(id)).crash(Number(jobs)),
  restart: (runner, { args }) => {
    runner.cluster.nodes.get(parseNodeId(args[0]))?.restart();
    return runner.show(args);
  },
  room: (runner, { args }) => {
    const [writable, { applied }] = [Number(args[1]), runner.cluster.node(parseNodeId(args[0]))];
    const room = {
      writable,
      largestWrite: writable,
      measuredIndex: applied,
      isExhausted: false,
      isNeeded: false,
    };
    runner.submit(args, { kind: 'RoomChanged', room: args[1] === 'ample' ? null : room });
  },
  ready: (runner, { args }) =>
    runner.submit(args, { kind: 'ReadyIndexChanged', index: Number(args[1]) }),

  deliver: (runner, { args }) => runner.deliver(args, runner.take(args)),
  repeat: (runner, { args }) => {
    const envelopes = runner.take(args);
    runner.cluster.queue.requeue(envelopes);
    runner.deliver(args, envelopes);
  },
  drop: (runner, { args }) => void runner.take(args),
  dropAll: ({ cluster }, { args }) => {
    const ids = args.map(parseNodeId);
    cluster.queue.take(({ from, to }) => ids.includes(from) || ids.includes(to));
  },
  hold: (runner, { args }) => runner.cluster.queue.hold(runner.take(args)),
  holdFirst: (runner, { args }) => {
    const envelopes = runner.take(args);
    runner.cluster.queue.hold(envelopes.slice(0, 1));
    runner.cluster.queue.requeue(envelopes.slice(1));
  },
  release: ({ cluster }) => cluster.queue.release(),
  cut: (runner, { args }) => runner.cluster.queue.cut(runner.links(args)),
  heal: (runner, { args }) => runner.cluster.queue.heal(runner.links(args)),
  linkUp: (runner, { args }) => runner.reportLinks(args, true),
  linkDown: (runner, { args }) => runner.reportLinks(args, false),
  pingUp: (runner, { args }) => runner.reportLinks(args, true, 'PingChanged'),
  pingDown: (runner, { args }) => runner.reportLinks(args, false, 'PingChanged'),

  wait: (runner, { args: [ms, ...ids] }) => runner.cluster.wait(Number(ms), runner.parseNodes(ids)),
  run: (runner, { args: [ms, ...ids] }) => {
    const { leadershipChanges } = runner.cluster;
    const start = leadershipChanges.length;
    run(runner.cluster, Number(ms), runner.parseNodes(ids));
    return leadershipChanges.slice(start);
  },
  load: ({ cluster }, { args, options }) => new LoadRun(cluster, options).run(Number(args[0])),
  elect: (runner, { args }) => {
    const [id, ...voters] = args.map(parseNodeId) as [NodeId, ...NodeId[]];
    if (!elect(runner.cluster, id, voters)) throw new Error(`n${id} was not elected`);
    return runner.show(args.slice(0, 1));
  },
  settle: (runner, { args }) => {
    settle(runner.cluster, runner.parseNodes(args));
    return runner.show(args);
  },
  exchange: (runner, { args }) => settle(runner.cluster, runner.parseNodes(args)),
  show: (runner, { args }) => runner.show(args),
};

function parseSettings(options: ReadonlyMap<string, string>): Partial<RaftSettings> {
  const settings = [...options].filter(
    ([name]) => !/^(n\d|spares$|version$|bootstrap$)/.test(name),
  );
  for (const [name] of settings)
    if (!(name in SETTINGS)) throw new Error(`unknown setting: ${name}`);
  return Object.fromEntries(settings.map(([name, value]) => [name, Number(value)]));
}

/**
 * Parses a membership change: `voter:n4`, `learner:n4`, `promote:n4`, `demote:n4` or `remove:n4`.
 */
function parseChange(arg: string): MembershipChange {
  const [kind, node] = arg.split(':');
  const id = parseNodeId(node);
  switch (kind) {
    case 'voter':
    case 'learner':
      return add(id, kind);
    case 'promote':
    case 'demote':
    case 'remove':
      return { kind, id };
    default:
      throw new Error(`unknown membership change: ${arg}`);
  }
}
