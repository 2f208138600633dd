import { merge, Subject, type Subscription, share, tap } from 'rxjs';
import type { PeerMessage } from '../../lib/protocol/peer/envelope.ts';
import type { Millis } from '../../lib/raft/types.ts';
import type { ServiceWorld } from '../../lib/server/context.ts';
import type { Decided } from '../../lib/server/output-summary.ts';
import { ShutdownSignal } from '../../lib/server/shutdown-signal.ts';
import { SnapshotTraffic } from '../../lib/server/snapshots/transfers.ts';
import type { LineClock, LinePort } from '../../lib/server/worker/channel.ts';
import {
  type LoopEnd,
  openDecided,
  openMail,
  type Progress,
  type ServiceEnd,
  sealInput,
  unpackEntries,
  withOwnBytes,
} from '../../lib/server/worker/messages.ts';
import { Calls, type Letter, packFault } from '../../lib/server/worker/rpc.ts';
import type { Applied, StateMachine } from '../../lib/storage/state-machine.ts';
import { assert } from '../../lib/util/assert.ts';
import { type Logger, loggerOf } from '../../lib/util/logger.ts';
import { linksToPeers } from '../inbound.ts';
import { readAll } from '../operators/from-socket.ts';
import { type ServiceSnapshots, serviceHere } from '../service.ts';

/** The world of a service, but for what the other end of the line gives it. */
export type HostWorld = Omit<
  ServiceWorld,
  'log' | 'logger' | 'shutdown' | 'machine' | 'snapshots' | 'startedAt'
>;

/**
 * The service at its own end of the line: the shipped streams (service.ts) in a world of which the
 * log and the loop are far away (service-proxy.ts is the other end).
 */
export class ServiceHost {
  /** Tells the operator, by way of the loop. */
  readonly logger: Logger;
  readonly #line: Calls<LoopEnd>;
  readonly #close: () => void;
  readonly #mail$ = new Subject<PeerMessage>();
  readonly #decided$ = new Subject<Decided>();
  readonly #shutdown = new ShutdownSignal();
  readonly #traffic = new SnapshotTraffic();
  /** There before anything else is asked. */
  #machine!: StateMachine;
  #isWatched = false;
  #progress: Letter<LoopEnd> | null = null;
  #running: Subscription | null = null;

  /**
   * @param close called when all is over, because the loop says so, or after `fail`.
   * @param own what else the loop may ask for at this end.
   */
  constructor(port: LinePort, clock: LineClock, close: () => void, own: Partial<ServiceEnd> = {}) {
    this.#close = close;
    this.#line = new Calls(port, clock, { ...this.#here, ...own });
    this.logger = loggerOf((level, event, fields) => {
      this.#line.send({ name: 'told', said: { level, event, fields } });
    });
  }

  readonly #here: Partial<ServiceEnd> = {
    decided: ({ isWatched, traffic, ...decided }) => {
      this.#isWatched = isWatched;
      Object.assign(this.#traffic, traffic ?? new SnapshotTraffic());
      this.#decided$.next(openDecided(decided));
    },
    mail: (mail) => {
      this.#mail$.next(openMail(mail));
      // an answer may show that another node has another database, and nothing may be applied then
      if (mail.value.kind === 'Answer') this.#tell([]);
    },
    copy: (write) => {
      const machine = this.#machine;
      assert(machine.copy !== undefined, 'nobody copies a state machine that cannot be copied');
      return machine.copy((bytes) => write(withOwnBytes(bytes)));
    },
    install: async (next) => {
      const machine = this.#machine;
      assert(machine.install !== undefined, 'nobody replaces one that cannot be replaced');
      await machine.install(piecesOf(next));
      this.#tell([]);
    },
    leave: () => this.#shutdown.request(),
    close: () => this.end(),
  };

  opened(machine: StateMachine): Awaited<ReturnType<ServiceEnd['open']>> {
    this.#machine = machine;
    return { canBeCopied: canBeCopied(machine), ...progressOf(machine) };
  }

  /** @param startedAt of the clock of this thread. */
  run(near: HostWorld, startedAt: Millis): void {
    const { network, clock } = near;
    const machine = this.#machine;
    const world: ServiceWorld = {
      ...near,
      network: {
        fromClients: this.#line.heldBack(network.fromClients),
        links: network.links,
        toPeer: (peer, frames) => network.toPeer(peer, frames),
        toClient: (client, frames) => network.toClient(client, frames),
        close: () => network.close(),
      },
      log: {
        read: async (from, bytesMax) =>
          unpackEntries(await this.#line.ask('load', { from, bytesMax })),
      },
      logger: this.logger,
      machine,
      snapshots: { traffic: this.#traffic },
      startedAt,
      shutdown: this.#shutdown,
    };
    const link$ = linksToPeers(readAll(network.links, clock)).pipe(share());
    const { applied$, served$ } = serviceHere(world)(
      this.#mail$,
      link$,
      this.#decided$,
      canBeCopied(machine) ? this.#snapshots : null,
    );
    this.#running = merge(
      served$.pipe(
        tap({
          next: (input) => this.#line.send({ name: 'input', said: sealInput(input) }),
          complete: () => this.#line.send({ name: 'left' }),
        }),
      ),
      applied$.pipe(tap((batch) => this.#tell(batch))),
    ).subscribe({ error: (reason: unknown) => this.fail(reason) });
  }

  fail(reason: unknown): void {
    this.#line.sendLast({ name: 'failed', said: packFault(reason) });
    this.end();
  }

  end(): void {
    this.#running?.unsubscribe();
    this.#close();
  }

  /** Snapshots, by way of the loop, which has their files. */
  readonly #snapshots: ServiceSnapshots = {
    install: (snapshot) => this.#line.ask('installSnapshot', snapshot),
    take: () => this.#line.ask('takeSnapshot'),
  };

  #tell(batch: readonly Applied[]): void {
    const changes = this.#isWatched ? batch.flatMap((applied) => applied.changes) : [];
    const said = { ...progressOf(this.#machine), changes: changes.map(withOwnBytes) };
    const letter = { name: 'applied', said } as const;
    if (changes.length > 0) return this.#line.send(letter);
    // of two that only say how far it is, the second is enough
    if (this.#progress) this.#line.takeBack(this.#progress);
    this.#progress = letter;
    this.#line.sendQuietly(letter);
  }
}

/** A machine that has one of the two only has no snapshots. */
function canBeCopied({ copy, install }: StateMachine): boolean {
  return copy !== undefined && install !== undefined;
}

function progressOf({ applied, rev, digests }: StateMachine): Progress {
  return { applied, rev, digests: { differing: digests?.differing ?? [] } };
}

async function* piecesOf(next: () => Promise<Uint8Array | null>): AsyncGenerator<Uint8Array> {
  for (let piece = await next(); piece !== null; piece = await next()) yield piece;
}
