import { merge, Subject, share } from 'rxjs';
import { BATCH_TOPIC_PREFIX, KEY_TOPIC_PREFIX } from '../../lib/protocol/events.ts';
import type { PeerMessage } from '../../lib/protocol/peer/envelope.ts';
import type { Input } from '../../lib/raft/input.ts';
import type { LoopWorld } from '../../lib/server/context.ts';
import {
  type Decided,
  decidedOf,
  isUrgent,
  mergeDecided,
  withoutEntries,
} from '../../lib/server/output-summary.ts';
import type { LineClock, LinePort } from '../../lib/server/worker/channel.ts';
import {
  type LoopEnd,
  openInput,
  type Progress,
  packEntries,
  type ServiceEnd,
  sealDecided,
  sealMail,
  withOwnBytes,
} from '../../lib/server/worker/messages.ts';
import { Calls, type Letter, unpackFault } from '../../lib/server/worker/rpc.ts';
import type {
  Applied,
  RecoverableStateMachine,
  StateMachine,
} from '../../lib/storage/state-machine.ts';
import { assert } from '../../lib/util/assert.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { effect, untilComplete } from '../operators/effect.ts';
import { fromShutdown } from '../operators/from-shutdown.ts';
import type { Service, ServiceSnapshots } from '../service.ts';

/** Requests of other nodes that wait for the service, in bytes. */
const MAIL_BYTES_MAX = 64 << 20;

/** Mail from desk to desk. */
const OF_DESKS: ReadonlySet<PeerMessage['kind']> = new Set([
  'Forward',
  'Answer',
  'AskIndex',
  'Index',
]);

type Surroundings = Pick<LoopWorld, 'log' | 'network' | 'snapshots' | 'shutdown'>;

/**
 * The service at the other end of a line, as the loop sees it (service-host.ts is the other end). It stands for the
 * state machine as well: how far that is, and what snapshots need of it, piece by piece.
 */
export class ServiceProxy implements RecoverableStateMachine {
  applied = 0;
  rev = 0;
  digests: Progress['digests'] = { differing: [] };
  copy?: NonNullable<StateMachine['copy']>;
  install?: NonNullable<StateMachine['install']>;
  readonly line: Calls<ServiceEnd>;
  readonly #logger: Logger;
  readonly #ended: Promise<void>;
  readonly #input$ = new Subject<Input>();
  readonly #applied$ = new Subject<readonly Applied[]>();
  /** There before anything is served. */
  #surroundings!: Surroundings;
  #snapshots: ServiceSnapshots | null = null;
  #past: Decided | null = null;
  /** What was decided last while the line was full. */
  #held: { readonly decided: Decided; readonly letter: Letter<ServiceEnd> } | null = null;

  /** @param ended resolves when there is no other end any more. */
  constructor(port: LinePort, clock: LineClock, logger: Logger, ended: Promise<void>) {
    this.#logger = logger;
    this.#ended = ended;
    this.line = new Calls(port, clock, this.#here);
  }

  readonly #here: LoopEnd = {
    input: (input) => this.#input$.next(openInput(input)),
    applied: ({ changes, ...progress }) => {
      Object.assign(this, progress);
      this.#applied$.next([{ index: progress.applied, reply: null, changes }]);
    },
    told: ({ level, event, fields }) => this.#logger[level](event, fields),
    left: () => this.#input$.complete(),
    failed: (fault) => this.fail(unpackFault(fault)),
    load: ({ from, bytesMax }) => this.#surroundings.log.read(from, bytesMax).then(packEntries),
    takeSnapshot: async () => (await this.#snapshots?.take()) ?? null,
    installSnapshot: async (snapshot) => {
      assert(this.#snapshots !== null, 'a snapshot is installed by whoever received it');
      await this.#snapshots.install(snapshot);
    },
  };

  /** The state machine is open over there. */
  begin({ canBeCopied, ...progress }: Awaited<ReturnType<ServiceEnd['open']>>): void {
    Object.assign(this, progress);
    if (!canBeCopied) return;
    this.copy = (write) => this.line.ask('copy', write);
    this.install = async (content) => {
      const pieces = content[Symbol.asyncIterator]();
      const next = async (): Promise<Uint8Array | null> => {
        const { done, value } = await pieces.next();
        return done ? null : withOwnBytes(value);
      };
      await this.line.ask('install', next).finally(() => pieces.return?.());
    };
  }

  service(surroundings: Surroundings): Service {
    this.#surroundings = surroundings;
    return (mail$, _, decided$, snapshots) => {
      this.#snapshots = snapshots;
      const said$ = merge(
        decided$.pipe(effect((outcome) => this.#onDecided(outcome))),
        mail$.pipe(effect((mail) => this.#onMail(mail))),
        fromShutdown(surroundings.shutdown).pipe(effect(() => this.line.send({ name: 'leave' }))),
      );
      const served$ = merge(this.#input$, said$).pipe(untilComplete(this.#input$), share());
      return { applied$: this.#applied$, served$ };
    };
  }

  close(): Promise<void> {
    this.line.sendLast({ name: 'close' });
    return this.#ended;
  }

  /** It has ended, or must be taken for dead. The first reason counts. */
  fail(reason: unknown): void {
    this.#input$.error(reason);
    this.line.end(reason);
  }

  #onDecided(outcome: Decided): void {
    const decided = decidedOf(outcome);
    const past = this.#past;
    this.#past = decided;
    if (this.line.isFull) {
      return this.#hold({
        ...decided,
        applyBatch: decided.applyBatch && withoutEntries(decided.applyBatch),
      });
    }
    const letter = this.#letterOf(decided);
    if (!isUrgent(decided, past)) return this.line.sendQuietly(letter);
    this.line.send(letter);
    this.line.flush();
  }

  /** Says it with what could not leave before, if that can be said in one. */
  #hold(decided: Decided): void {
    const held = this.#held;
    const merged = held && mergeDecided(held.decided, decided);
    const all = held && merged && this.line.takeBack(held.letter) ? merged : decided;
    const letter = this.#letterOf(all);
    this.#held = { decided: all, letter };
    this.line.send(letter);
  }

  #letterOf(decided: Decided): Letter<ServiceEnd> {
    const { network, snapshots } = this.#surroundings;
    const isWatched =
      network.hasSubscriberUnder(KEY_TOPIC_PREFIX) ||
      network.hasSubscriberUnder(BATCH_TOPIC_PREFIX);
    const { traffic = null } = snapshots ?? {};
    const isMoving = traffic?.incoming || traffic?.outgoing.size;
    const said = { ...sealDecided(decided), isWatched, traffic: isMoving ? traffic : null };
    return { name: 'decided', said };
  }

  #onMail(mail: PeerMessage): void {
    if (!OF_DESKS.has(mail.kind)) return;
    if (this.line.waitingBytes > MAIL_BYTES_MAX) {
      const reason = 'clients and database are too far behind: what other nodes passed on is lost';
      this.#logger.warn('mail.refused', { reason });
      return;
    }
    this.line.send({ name: 'mail', said: sealMail(mail) });
  }
}
