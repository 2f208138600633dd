import type { Client, ClientMessage } from '../../lib/net/network.ts';
import type { ReceivedItem } from '../../lib/wire/batch.ts';
import {
  decodeRequest,
  type Refusal,
  type Reply,
  type Request,
  refuse,
} from '../../lib/wire/client.ts';
import type { Forward } from '../../lib/wire/peer.ts';
import { PlainRun, requestsIn } from '../../lib/wire/plain-run.ts';
import { answerAbout } from '../about.ts';
import type { Administration } from './administration.ts';
import type { DeskWorld } from './answers.ts';
import { kindOf, Rights, strangerTo } from './checks.ts';
import type { Kind, Pending } from './pending.ts';
import type { Asker } from './replies.ts';

/**
 * Takes messages apart into the requests that they bring, and lets in what may wait here. All else is answered at once:
 * what is refused, and what any node knows about itself.
 */
export class Admission {
  readonly #world: DeskWorld;
  readonly #rights: Rights;
  readonly #administration: Pick<Administration, 'isHandingOver'>;
  /** True once this node takes nothing new. */
  isClosing = false;

  constructor(world: DeskWorld, administration: Pick<Administration, 'isHandingOver'>) {
    this.#world = world;
    this.#rights = new Rights(world);
    this.#administration = administration;
  }

  fromClient({ client, frames }: ClientMessage): readonly Pending[] {
    const { valueBytes } = this.#world.limits;
    const all = frames.flatMap((frame) => requestsIn(frame, valueBytes));
    const count = countOf(all);
    return this.#takeAll(all, askerOf(client, count, count > frames.length), []);
  }

  /**
   * Requests that another node forwarded, because we lead as far as it knows. What it calls by numbers one behind the
   * other came side by side, and stays so.
   */
  fromNode({ from: node, items: requests }: Forward): readonly Pending[] {
    const taken: Pending[] = [];
    for (let i = 0; i < requests.length; ) {
      const { token } = requests[i] as ReceivedItem;
      const frames: Uint8Array[] = [];
      for (; requests[i]?.token === token + frames.length; i += 1) {
        frames.push((requests[i] as ReceivedItem).frame);
      }
      const together = requestsIn(Buffer.concat(frames), this.#world.limits.valueBytes);
      const all = countOf(together) === frames.length ? together : frames;
      this.#takeAll(all, { kind: 'node', node, token }, taken);
    }
    return taken;
  }

  /** A run is taken as a whole, if nothing can be said against any of it; else each of its requests by itself. */
  #takeAll(all: readonly (PlainRun | Uint8Array)[], first: Asker, taken: Pending[]): Pending[] {
    let place = 0;
    for (const one of all) {
      const asker = first.kind === 'node' ? { ...first, token: first.token + place } : first;
      if (!(one instanceof PlainRun)) this.#take(one, asker, taken);
      else if (this.#isWelcome(one, asker)) {
        taken.push(this.#add(asker, one, one.op === 'get' ? 'read' : 'write'));
      } else this.#takeAll(one.requests, asker, taken);
      place += countOf([one]);
    }
    return taken;
  }

  #add(asker: Asker, asked: Request | PlainRun, kind: Kind): Pending {
    return this.#world.pending.add(asker, asked, kind, this.#world.clock.now());
  }

  #isWelcome(run: PlainRun, asker: Asker): boolean {
    const { ids, bytes, op, history, isInSession } = run;
    const { machine } = this.#world;
    const view = this.#world.getStatus();
    const visitor = asker.kind === 'client' && asker.client.visitor;
    const request = { op, history, session: isInSession ? 1 : null };
    return (
      machine.keys !== undefined &&
      this.#world.pending.hasRoom(ids.length, bytes) &&
      !this.#isLeaving(asker) &&
      (!visitor || this.#rights.allow(visitor, op)) &&
      (view === null || strangerTo(request, view) === null)
    );
  }

  #take(frame: Uint8Array, asker: Asker, taken: Pending[]): void {
    const { counts, limits, replies } = this.#world;
    const request = decodeRequest(frame, limits);
    const verdict = 'refusal' in request ? request.refusal : this.#judge(request, asker);
    if (typeof verdict === 'string') {
      taken.push(this.#add(asker, request as Request, verdict));
      return;
    }
    const op = 'op' in request ? request.op : '';
    if (asker.kind === 'client') counts?.requests.answered(op, verdict, 0);
    replies.reply(asker, request.id, verdict);
  }

  /** What is to be done with a request, or what it is told at once. */
  #judge(request: Request, asker: Asker): Kind | Reply | Refusal {
    const { machine, pending } = this.#world;
    const view = this.#world.getStatus();
    // what another node passes on it has checked
    const visitor = (asker.kind === 'client' && asker.client.visitor) || null;
    const answer =
      (visitor && this.#rights.objection(visitor, request.op)) ??
      (view && strangerTo(request, view)) ??
      answerAbout(request.op, this.#world, view, visitor);
    if (answer) return answer;
    if (this.#isLeaving(asker)) {
      return refuse('SHUTTING_DOWN', 'this node is stopping: ask another');
    }
    if (pending.hasRoom(1, 0)) return kindOf(request, machine, view);
    return refuse('BUSY', 'this node holds as many requests as it may');
  }

  /** What other nodes forward must not be sent away as if they were stopping, too. */
  #isLeaving({ kind }: Asker): boolean {
    return this.isClosing && !(kind === 'node' && this.#administration.isHandingOver);
  }
}

function countOf(all: readonly (PlainRun | Uint8Array)[]): number {
  let count = 0;
  for (const one of all) count += one instanceof PlainRun ? one.ids.length : 1;
  return count;
}

/** Whoever sent a message of `awaited` requests. */
function askerOf(client: Client, awaited: number, isPacking: boolean): Asker {
  const key = client.route.toString('latin1') + (isPacking ? '+' : '');
  const together = client.envelope.length > 0 ? { awaited, frames: [] } : null;
  return { kind: 'client', client, key, together, isPacking };
}
