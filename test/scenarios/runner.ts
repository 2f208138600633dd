import type { Input } from '../../lib/raft/input.ts';
import type { Change } from '../../lib/raft/membership/change.ts';
import { votersOnly } from '../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { Settings } from '../../lib/raft/settings.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { History } from '../../lib/sim/checkers/hashed-log.ts';
import { Oracle } from '../../lib/sim/checkers/safety.ts';
import { entries, SETTINGS } from '../unit/raft/builders.ts';
import { add } from '../unit/raft/membership-fixture.ts';
import { proposed } from '../unit/raft/test-node.ts';
import { Actors, elect, run, settle } from './commands.ts';
import { tellMail, tellServer } from './format.ts';
import { ModelServer } from './model-node.ts';
import {
  type Command,
  type Line,
  type Link,
  linkIn,
  linksBetween,
  meantBy,
  parse,
  serverIn,
  tokensIn,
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
export class Stage {
  readonly actors = new Actors();
  #oracle: Oracle | null = null;

  /** Plays a script, and gives it back with what really happened after each `----`. */
  tell(script: string): string {
    const told = parse(script).map(({ written, lines }) => {
      const happened = lines.flatMap((line) => this.#perform(line));
      return [...written, ...(happened.length > 0 ? ['----', ...happened] : [])].join('\n');
    });
    return `${told.join('\n\n')}\n`;
  }

  /** Does all that a script says. */
  play(script: string): void {
    for (const { lines } of parse(script)) for (const line of lines) this.#perform(line);
  }

  /** @throws {InvariantViolation} if one of these lacks anything that was ever committed. */
  checkMemory(ids: readonly NodeId[]): void {
    for (const id of ids) this.#oracle?.remembers(this.actors.server(id));
  }

  /** Who leads, as far as it believes itself. */
  get leaders(): readonly NodeId[] {
    const { actors } = this;
    const isLeader = (id: NodeId): boolean => actors.server(id).view.role === 'leader';
    return actors.ids.filter((id) => actors.isUp(id) && isLeader(id));
  }

  #perform({ isQuiet, commands }: Line): readonly string[] {
    const told = commands.flatMap((command) => {
      const { news } = this.actors;
      const past = news.length;
      const does = DO[command.verb];
      if (!does) throw new Error(`no such command: ${command.verb}`);
      const shown = does(this, command);
      return Array.isArray(shown) ? shown : news.slice(past);
    });
    return isQuiet ? [] : told;
  }

  /** Sets up the servers. */
  found(size: number, options: ReadonlyMap<string, string>): void {
    const voters = Array.from({ length: size }, (_, i) => i + 1);
    const spares = Number(options.get('spares') ?? 0);
    const configuration = votersOnly(voters);
    const oracle = new Oracle(this.actors.all, new Set(), configuration);
    this.#oracle = oracle;
    const settings = { ...SETTINGS, ...settingsOf(options) };
    for (let id = 1; id <= size + spares; id += 1) {
      const log = entries(options.get(`n${id}`) ?? '');
      const term = Number(options.get(`n${id}.term`) ?? log.at(-1)?.term ?? 0);
      const vote = options.get(`n${id}.vote`);
      const hard = { term, vote: vote ? serverIn(vote) : null };
      const known = id <= size ? configuration : votersOnly([]);
      const disk = { hard, log: new History(configuration, log) };
      const setup = { id, configuration: known, settings, disk };
      this.actors.all.set(id, new ModelServer(setup, oracle));
    }
  }

  /** How the servers stand that are named, or all, and are up. */
  show(words: readonly string[]): readonly string[] {
    const { actors } = this;
    const ids = this.all(words).filter((id) => actors.isUp(id));
    return ids.map((id) => {
      const { view, log } = actors.server(id);
      return tellServer(view, (index) => log.termAt(index));
    });
  }

  /** The servers that are named; all if none is. */
  all(words: readonly string[]): readonly NodeId[] {
    return words.length > 0 ? words.map(serverIn) : this.actors.ids;
  }

  /** `n1->n2` is one link, `n1-n2` are both between them, `n1` are all to and from it. */
  links(words: readonly string[]): readonly Link[] {
    return words.flatMap((word) => {
      if (word.includes('->')) return [linkIn(word)];
      const [one, other] = word.split('-').map(serverIn) as [NodeId, NodeId?];
      const others = other === undefined ? this.actors.ids.filter((id) => id !== one) : [other];
      return linksBetween(one, others);
    });
  }

  take(words: readonly string[]): readonly Envelope[] {
    const taken = this.actors.post.take(meantBy(words));
    if (taken.length === 0) throw new Error(`no mail ${words.join(' ')}`);
    return taken;
  }

  deliver([link = '']: readonly string[], mail: readonly Envelope[]): void {
    this.actors.deliver(linkIn(link).to as NodeId, mail);
  }

  ask([server]: readonly string[], input: Input): void {
    this.actors.turn(serverIn(server), [input]);
  }
}

/** What a command does; it prints what it returns, or what is new with the servers. */
type Do = (stage: Stage, command: Command) => unknown;

const DO: Readonly<Record<string, Do>> = {
  cluster: (stage, { words, options }) => stage.found(Number(words[0]), options),

  wake: ({ actors }, { words }) => actors.wake(serverIn(words[0])),
  propose: (stage, { words }) => stage.ask(words, proposed(tokensIn(words.slice(1)))),
  read: (stage, { words }) => stage.ask(words, { kind: 'Asked', tokens: tokensIn(words.slice(1)) }),
  transfer: (stage, { words }) =>
    stage.ask(words, { kind: 'TransferAsked', token: Number(words[2]), to: serverIn(words[1]) }),
  change: (stage, { words }) => {
    const changes = words.slice(2).map(changeIn);
    stage.ask(words, { kind: 'Reconfigured', token: Number(words[1]), changes });
  },
  sync: ({ actors }, { words: [id, jobs] }) => {
    const past = actors.news.length;
    const mail = actors.sync(serverIn(id), jobs === undefined ? undefined : Number(jobs));
    return [...mail.map((one) => `  now leaves ${tellMail(one)}`), ...actors.news.slice(past)];
  },
  crash: ({ actors }, { words: [id, jobs = 0] }) => actors.server(serverIn(id)).crash(Number(jobs)),
  restart: (stage, { words }) => {
    stage.actors.all.get(serverIn(words[0]))?.restart();
    return stage.show(words);
  },

  deliver: (stage, { words }) => stage.deliver(words, stage.take(words)),
  repeat: (stage, { words }) => {
    const mail = stage.take(words);
    stage.actors.post.putBack(mail);
    stage.deliver(words, mail);
  },
  drop: (stage, { words }) => void stage.take(words),
  lose: ({ actors }, { words }) => {
    const ids = words.map(serverIn);
    actors.post.take(({ from, to }) => ids.includes(from) || ids.includes(to));
  },
  hold: (stage, { words }) => stage.actors.post.hold(stage.take(words)),
  release: ({ actors }) => actors.post.release(),
  cut: (stage, { words }) => stage.actors.post.cut(stage.links(words)),
  heal: (stage, { words }) => stage.actors.post.heal(stage.links(words)),

  wait: (stage, { words: [ms, ...ids] }) => stage.actors.wait(Number(ms), stage.all(ids)),
  run: (stage, { words: [ms, ...ids] }) => {
    const { reigns } = stage.actors;
    const past = reigns.length;
    run(stage.actors, Number(ms), stage.all(ids));
    return reigns.slice(past);
  },
  elect: (stage, { words }) => {
    const [id, ...voters] = words.map(serverIn) as [NodeId, ...NodeId[]];
    if (!elect(stage.actors, id, voters)) throw new Error(`n${id} was not elected`);
    return stage.show(words.slice(0, 1));
  },
  settle: (stage, { words }) => {
    settle(stage.actors, stage.all(words));
    return stage.show(words);
  },
  exchange: (stage, { words }) => settle(stage.actors, stage.all(words)),
  show: (stage, { words }) => stage.show(words),
};

function settingsOf(options: ReadonlyMap<string, string>): Partial<Settings> {
  const named = [...options].filter(([name]) => !/^(n\d|spares$)/.test(name));
  for (const [name] of named) if (!(name in SETTINGS)) throw new Error(`no such setting: ${name}`);
  return Object.fromEntries(named.map(([name, value]) => [name, Number(value)]));
}

/** `voter:n4` and `learner:n4` add a server, `promote:n4`, `demote:n4` and `remove:n4` are as named. */
function changeIn(word: string): Change {
  const [kind, server] = word.split(':');
  const id = serverIn(server);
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
