import type { Input } from '../../lib/raft/input.ts';
import type { MembershipChange } from '../../lib/raft/membership/change.ts';
import { votersOnly } from '../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { RaftSettings } from '../../lib/raft/settings.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { HashedLog } from '../../lib/sim/checkers/hashed-log.ts';
import { Oracle } from '../../lib/sim/checkers/safety.ts';
import { entries, SETTINGS } from '../unit/raft/builders.ts';
import { add } from '../unit/raft/membership-fixture.ts';
import { proposed } from '../unit/raft/test-node.ts';
import { elect, run, ScenarioCluster, settle } from './commands.ts';
import { formatEnvelope, formatNode } from './format.ts';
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
 * Servers, their disks and the post between them, all waiting to be told what happens next. Nothing
 * happens that is not commanded: mail stays in the post until it is delivered, disks sync when told, and
 * the clock of each server stands still but for `wait` and `wake`. All invariants of servers and cluster
 * are checked in every turn.
 *
 *     cluster 3 n1=1,1,2 n1.term=3 n1.vote=n2 inflightMessagesMax=1
 *                            servers n1 to n3, with logs (as terms), terms, votes and settings
 *     cluster 3 spares=2     n4 and n5 are there as well, and do not take part
 *
 *     wake n1                the clock of n1 goes on to the deadline it waits for, and it has a turn
 *     propose n1 7 8..10     clients propose the commands 7 to 10 to n1
 *     read n1 9              a client asks n1 for the linearizable read 9
 *     transfer n1 n2 8       client 8 wants n1 to hand over to n2
 *     change n1 7 voter:n4 remove:n2
 *                            an operator asks n1 for this change of who takes part, as 7; also
 *                            learner:n4, promote:n4, demote:n2
 *     sync n1 [jobs]         the disk of n1 has done all its jobs, or so many
 *     crash n1 [jobs]        n1 ends, and what was not synced is lost, but for so many jobs
 *     restart n1             n1 begins with what its disk holds
 *
 *     deliver n1->n2 [Kind]  one turn of n2 with all such mail; `deliver n2`: from everybody
 *     repeat n1->n2 [Kind]   such mail is delivered, and will be once more
 *     drop n1->n2 [Kind]     such mail is lost; `drop n2`: from everybody
 *     lose n1                all mail to and from n1 is lost
 *     hold n1->n2 [Kind]     such mail is held up until `release`
 *     cut n1->n2 n3-n4 n5    what is sent from n1 to n2, between n3 and n4, or to and from n5 is lost
 *     heal [n1->n2 n3-n4]    until this; without links all are mended
 *
 *     wait 300 [n2 n3]       clocks go on by 300 ms, and nobody has a turn
 *     run 300 [n2 n3]        these live for 300 ms, as if mail and disks took no time; prints who leads
 *     elect n1 n2 n3         n1 times out and wins with the votes of n2 and n3 alone; its first
 *                            messages as a leader are in the post, its own entry is not stored yet
 *     settle [n1 n2]         mail among these is delivered and their disks sync until all is quiet
 *     exchange [n1 n2]       the same, but prints the mail and not how things stand afterwards
 *     show [n1 n2]           how things stand
 *
 * A line may have several commands, with a `;` between them. After `quietly` they print nothing.
 */
export class ScenarioRunner {
  readonly cluster = new ScenarioCluster();
  #oracle: Oracle | null = null;

  /** Plays a script, and gives it back with what really happened after each `----`. */
  transcribe(script: string): string {
    const printed = parse(script).map(({ written, lines }) => {
      const results = lines.flatMap((line) => this.#runLine(line));
      return [...written, ...(results.length > 0 ? ['----', ...results] : [])].join('\n');
    });
    return `${printed.join('\n\n')}\n`;
  }

  /** Does all that a script says. */
  run(script: string): void {
    for (const { lines } of parse(script)) for (const line of lines) this.#runLine(line);
  }

  /** @throws {InvariantViolation} if one of these lacks anything that was ever committed. */
  checkCommittedEntries(ids: readonly NodeId[]): void {
    for (const id of ids) this.#oracle?.checkHasCommitted(this.cluster.node(id));
  }

  /** Who leads, as far as it believes itself. */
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
      if (!handler) throw new Error(`no such command: ${command.verb}`);
      const shown = handler(this, command);
      return Array.isArray(shown) ? shown : events.slice(start);
    });
    return isQuiet ? [] : printed;
  }

  /** Sets up the servers. */
  bootstrap(size: number, options: ReadonlyMap<string, string>): void {
    const voters = Array.from({ length: size }, (_, i) => i + 1);
    const spares = Number(options.get('spares') ?? 0);
    const configuration = votersOnly(voters);
    const oracle = new Oracle(this.cluster.nodes, new Set(), configuration);
    this.#oracle = oracle;
    const settings = { ...SETTINGS, ...parseSettings(options) };
    for (let id = 1; id <= size + spares; id += 1) {
      const log = entries(options.get(`n${id}`) ?? '');
      const term = Number(options.get(`n${id}.term`) ?? log.at(-1)?.term ?? 0);
      const vote = options.get(`n${id}.vote`);
      const hard = { term, vote: vote ? parseNodeId(vote) : null };
      const known = id <= size ? configuration : votersOnly([]);
      const disk = { hard, log: new HashedLog(configuration, log) };
      const setup = { id, configuration: known, settings, disk };
      this.cluster.nodes.set(id, new ModelNode(setup, oracle));
    }
  }

  /** How the servers stand that are named, or all, and are up. */
  show(args: readonly string[]): readonly string[] {
    const { cluster } = this;
    const ids = this.parseNodes(args).filter((id) => cluster.isUp(id));
    return ids.map((id) => {
      const { status, log } = cluster.node(id);
      return formatNode(status, (index) => log.termAt(index));
    });
  }

  /** The servers that are named; all if none is. */
  parseNodes(args: readonly string[]): readonly NodeId[] {
    return args.length > 0 ? args.map(parseNodeId) : this.cluster.ids;
  }

  /** `n1->n2` is one link, `n1-n2` are both between them, `n1` are all to and from it. */
  links(args: readonly string[]): readonly ScriptLink[] {
    return args.flatMap((word) => {
      if (word.includes('->')) return [parseLink(word)];
      const [one, other] = word.split('-').map(parseNodeId) as [NodeId, NodeId?];
      const others = other === undefined ? this.cluster.ids.filter((id) => id !== one) : [other];
      return linksBetween(one, others);
    });
  }

  take(args: readonly string[]): readonly Envelope[] {
    const taken = this.cluster.queue.take(createFilter(args));
    if (taken.length === 0) throw new Error(`no mail ${args.join(' ')}`);
    return taken;
  }

  deliver([link = '']: readonly string[], envelopes: readonly Envelope[]): void {
    this.cluster.deliver(parseLink(link).to as NodeId, envelopes);
  }

  submit([node]: readonly string[], input: Input): void {
    this.cluster.turn(parseNodeId(node), [input]);
  }
}

/** What a command does; it prints what it returns, or what is new with the servers. */
type CommandHandler = (runner: ScenarioRunner, command: ScriptCommand) => unknown;

const COMMANDS: Readonly<Record<string, CommandHandler>> = {
  cluster: (runner, { args, options }) => runner.bootstrap(Number(args[0]), options),

  wake: ({ cluster }, { args }) => cluster.timeout(parseNodeId(args[0])),
  propose: (runner, { args }) => runner.submit(args, proposed(parseRequestIds(args.slice(1)))),
  read: (runner, { args }) =>
    runner.submit(args, { kind: 'ReadIndexRequested', requestIds: parseRequestIds(args.slice(1)) }),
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
      ...envelopes.map((one) => `  now leaves ${formatEnvelope(one)}`),
      ...cluster.events.slice(start),
    ];
  },
  crash: ({ cluster }, { args: [id, jobs = 0] }) =>
    cluster.node(parseNodeId(id)).crash(Number(jobs)),
  restart: (runner, { args }) => {
    runner.cluster.nodes.get(parseNodeId(args[0]))?.restart();
    return runner.show(args);
  },

  deliver: (runner, { args }) => runner.deliver(args, runner.take(args)),
  repeat: (runner, { args }) => {
    const envelopes = runner.take(args);
    runner.cluster.queue.requeue(envelopes);
    runner.deliver(args, envelopes);
  },
  drop: (runner, { args }) => void runner.take(args),
  lose: ({ cluster }, { args }) => {
    const ids = args.map(parseNodeId);
    cluster.queue.take(({ from, to }) => ids.includes(from) || ids.includes(to));
  },
  hold: (runner, { args }) => runner.cluster.queue.hold(runner.take(args)),
  release: ({ cluster }) => cluster.queue.release(),
  cut: (runner, { args }) => runner.cluster.queue.cut(runner.links(args)),
  heal: (runner, { args }) => runner.cluster.queue.heal(runner.links(args)),

  wait: (runner, { args: [ms, ...ids] }) => runner.cluster.wait(Number(ms), runner.parseNodes(ids)),
  run: (runner, { args: [ms, ...ids] }) => {
    const { leadershipChanges } = runner.cluster;
    const start = leadershipChanges.length;
    run(runner.cluster, Number(ms), runner.parseNodes(ids));
    return leadershipChanges.slice(start);
  },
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
  const named = [...options].filter(([name]) => !/^(n\d|spares$)/.test(name));
  for (const [name] of named) if (!(name in SETTINGS)) throw new Error(`no such setting: ${name}`);
  return Object.fromEntries(named.map(([name, value]) => [name, Number(value)]));
}

/** `voter:n4` and `learner:n4` add a server, `promote:n4`, `demote:n4` and `remove:n4` are as named. */
function parseChange(word: string): MembershipChange {
  const [kind, node] = word.split(':');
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
      throw new Error(`no such change: ${word}`);
  }
}
