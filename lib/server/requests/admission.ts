import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
  type RequestId,
} from '../../protocol/client/request.ts';
import type { Forward } from '../../protocol/peer/envelope.ts';
import type { ReceivedForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { ClientMessage, ClientRoute } from '../../transport/network.ts';
import type { Administration } from './admin.ts';
import { answerAbout } from './local-queries.ts';
import type { Kind, Pending } from './pending.ts';
import type { Asker } from './reply-buffer.ts';
import type { DeskWorld } from './responder.ts';
import { type FramePart, recoverId, splitForwarded, splitFrame } from './split-requests.ts';
import { kindOf, Rights, strangerTo } from './validate.ts';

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
    const all = frames.flatMap((frame) => splitFrame(this.#world, frame));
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
      const { internalId } = requests[i] as ReceivedForwardedItem;
      const frames: Uint8Array[] = [];
      for (; requests[i]?.internalId === internalId + frames.length; i += 1) {
        frames.push((requests[i] as ReceivedForwardedItem).frame);
      }
      this.#takeAll(
        splitForwarded(this.#world, frames),
        { kind: 'node', node, token: internalId },
        taken,
      );
    }
    return taken;
  }

  /** A run is taken as a whole, if nothing can be said against any of it; else each of its requests by itself. */
  #takeAll(all: readonly FramePart[], first: Asker, taken: Pending[]): Pending[] {
    let place = 0;
    for (const one of all) {
      const asker = first.kind === 'node' ? { ...first, token: first.token + place } : first;
      if (one instanceof Uint8Array) this.#take(one, asker, taken);
      else if (!(one instanceof FastPathBatch)) this.#reply(asker, one.id, '', one.refusal);
      else if (this.#isWelcome(one, asker)) {
        taken.push(this.#add(asker, one, one.op === 'get' ? 'read' : 'write'));
      } else this.#takeAll(one.requests, asker, taken);
      place += countOf([one]);
    }
    return taken;
  }

  #add(asker: Asker, asked: Request | FastPathBatch, kind: Kind): Pending {
    return this.#world.pending.add(asker, asked, kind, this.#world.clock.now());
  }

  #isWelcome(run: FastPathBatch, asker: Asker): boolean {
    const { ids, bytes, op, clusterId, isInSession } = run;
    const { machine } = this.#world;
    const view = this.#world.getStatus();
    const visitor = asker.kind === 'client' && asker.client.principal;
    const request = { op, history: clusterId, session: isInSession ? 1 : null };
    try {
      return (
        machine.keys !== undefined &&
        this.#world.pending.hasRoom(ids.length, bytes) &&
        !this.#isLeaving(asker) &&
        (!visitor || this.#rights.allow(visitor, op)) &&
        (view === null || strangerTo(request, view) === null)
      );
    } catch {
      // `#take` repeats these checks for each request, and reports the exception.
      return false;
    }
  }

  #take(frame: Uint8Array, asker: Asker, taken: Pending[]): void {
    let op: string | null = null;
    try {
      const request = decodeRequest(frame, this.#world.limits);
      if ('refusal' in request) return this.#reply(asker, request.id, '', request.refusal);
      op = request.op;
      const verdict = this.#judge(request, asker);
      if (typeof verdict === 'string') taken.push(this.#add(asker, request, verdict));
      else this.#reply(asker, request.id, op, verdict);
    } catch (error) {
      this.#reply(asker, recoverId(frame), op ?? '', this.#world.exceptions.report(error, op));
    }
  }

  /** Encodes the reply before counting it, so that a reply that cannot be encoded is not counted. */
  #reply(asker: Asker, id: RequestId | null, op: string, reply: Reply | ErrorReply): void {
    this.#world.replies.reply(asker, id, reply);
    if (asker.kind === 'client') this.#world.counts?.requests.recordReply(op, reply, 0);
  }

  /** What is to be done with a request, or what it is told at once. */
  #judge(request: Request, asker: Asker): Kind | Reply | ErrorReply {
    const { machine, pending } = this.#world;
    const view = this.#world.getStatus();
    // what another node passes on it has checked
    const visitor = (asker.kind === 'client' && asker.client.principal) || null;
    const answer =
      (visitor && this.#rights.objection(visitor, request.op)) ??
      (view && strangerTo(request, view)) ??
      answerAbout(request.op, this.#world, view, visitor);
    if (answer) return answer;
    if (this.#isLeaving(asker)) {
      return errorReply('SHUTTING_DOWN', 'this node is stopping: ask another');
    }
    if (pending.hasRoom(1, 0)) return kindOf(request, machine, view);
    return errorReply('BUSY', 'this node holds as many requests as it may');
  }

  /** What other nodes forward must not be sent away as if they were stopping, too. */
  #isLeaving({ kind }: Asker): boolean {
    return this.isClosing && !(kind === 'node' && this.#administration.isHandingOver);
  }
}

function countOf(all: readonly FramePart[]): number {
  let count = 0;
  for (const one of all) count += one instanceof FastPathBatch ? one.ids.length : 1;
  return count;
}

/** Whoever sent a message of `awaited` requests. */
function askerOf(client: ClientRoute, awaited: number, isPacking: boolean): Asker {
  const key = client.route.toString('latin1') + (isPacking ? '+' : '');
  const together = client.envelope.length > 0 ? { awaited, frames: [] } : null;
  return { kind: 'client', client, key, together, isPacking };
}
