import {
  concatMap,
  filter,
  finalize,
  map,
  merge,
  mergeMap,
  type Observable,
  Subject,
  tap,
} from 'rxjs';
import type { Snapshot } from '../../lib/core/log/snapshot.ts';
import { peersOf } from '../../lib/core/members/quorum.ts';
import type { View } from '../../lib/core/state/view.ts';
import type { Outcome, Shipment } from '../../lib/core/turn/outcome.ts';
import type { NodeId } from '../../lib/core/types.ts';
import type { Applied } from '../../lib/store/state-machine.ts';
import { effect } from '../effect.ts';
import type { LoopWorld, SnapshotWorld } from '../world.ts';
import { compactLog } from './compact-log.ts';
import { type Chunk, ReceiveSnapshots } from './receive-snapshots.ts';
import { SendSnapshot } from './send-snapshot.ts';
import type { SnapshotNews, SnapshotSite } from './snapshot-news.ts';
import { TakeSnapshots } from './take-snapshots.ts';

/**
 * Snapshots of this node: takes them, sends them to followers that need one, and receives those of a
 * leader. The core decides who sends what to whom; here are the files and the bytes.
 */
export class Snapshots {
  readonly #site: SnapshotSite;
  readonly #taker: TakeSnapshots;
  readonly #sending = new Map<NodeId, SendSnapshot>();
  #view: View;

  constructor(world: LoopWorld, snapshots: SnapshotWorld, view: View) {
    this.#view = view;
    this.#site = { ...world, ...snapshots, view: () => this.#view, news: new Subject() };
    this.#taker = new TakeSnapshots(this.#site);
  }

  /** Takes one now, for an operator. Null if none can be taken. */
  take(): Promise<Snapshot | null> {
    return this.#taker.take();
  }

  readonly install = (snapshot: Snapshot): Promise<void> => this.#taker.install(snapshot);

  run(
    decided$: Observable<Outcome>,
    applied$: Observable<readonly Applied[]>,
  ): Observable<SnapshotNews> {
    const site = this.#site;
    const receiver = new ReceiveSnapshots(site);
    const received$ = decided$.pipe(
      tap((outcome) => this.#onDecided(outcome)),
      filter(({ shipments }) => shipments.length > 0 || receiver.isOvertaken),
      map(({ shipments }) => shipments.filter(isChunk)),
      concatMap((chunks) => receiver.takeAll(chunks)),
      mergeMap((news) => news),
    );
    return merge(
      site.news,
      received$,
      applied$.pipe(effect(() => this.#taker.takeIfDue())),
      compactLog(site, decided$, applied$),
    ).pipe(finalize(() => this.#stop()));
  }

  #onDecided({ shipments, view }: Outcome): void {
    const past = this.#view;
    this.#view = view;
    const isSame = view.role === past.role && view.term === past.term;
    if (!isSame || view.configuration !== past.configuration) this.#stopOthers(view);
    for (const shipment of shipments) this.#carryOut(shipment);
  }

  /** Nobody sends snapshots but a leader, and to nobody but those who take part. */
  #stopOthers(view: View): void {
    const peers = view.role === 'leader' ? peersOf(view.configuration, view.id) : [];
    for (const [to, { order }] of this.#sending) {
      if (!peers.includes(to) || order.term !== view.term) this.#forget(to);
    }
  }

  #carryOut(shipment: Shipment): void {
    if (shipment.kind === 'reply') this.#sending.get(shipment.from)?.onReply(shipment.message);
    if (shipment.kind !== 'send') return;
    this.#forget(shipment.to);
    this.#sending.set(shipment.to, new SendSnapshot(shipment, this.#site));
  }

  #forget(to: NodeId): void {
    this.#sending.get(to)?.stop();
    this.#sending.delete(to);
  }

  #stop(): void {
    this.#taker.stop();
    for (const to of [...this.#sending.keys()]) this.#forget(to);
  }
}

function isChunk(shipment: Shipment): shipment is Shipment & Chunk & { kind: 'chunk' } {
  return shipment.kind === 'chunk';
}
