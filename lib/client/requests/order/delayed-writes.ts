import { findOperation } from '../../../protocol/client/operations.ts';
import type { CallPosition, ClientRequest } from '../pending-request.ts';
import { isRenewal, type RequestSpec } from '../request-spec.ts';

/**
 * While a write waits for the reply to a get, the client's later writes wait with it. Otherwise a get
 * anywhere in the application would let the release of a lock, or a publish, leave before a put that was
 * called first. Only first attempts wait here, so this is no guarantee during a failover.
 */
export class DelayedWrites {
  readonly #writes = new Set<ClientRequest>();

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  /** Whether a new request has to wait here. */
  mustWait(spec: RequestSpec, position: CallPosition | null): boolean {
    if (this.isEmpty && !position?.earlier.some(isUnfinishedRead)) return false;
    // A part of an earlier call must pass, because the writes here may be waiting for that call.
    if (spec.origin === 'internal' || spec.isRelayed || position?.hasLater) return false;
    const operation = findOperation(spec.op, spec.isBuiltIn);
    return operation?.kind === 'write' && !isRenewal(operation);
  }

  add(pending: ClientRequest): void {
    this.#writes.add(pending);
  }

  has(pending: ClientRequest): boolean {
    return this.#writes.has(pending);
  }

  /** Removes and yields the writes up to the first one whose get is still unanswered. */
  *takeReady(): Generator<ClientRequest> {
    for (const pending of this.#writes) {
      if (!pending.isSettled && pending.position?.earlier.some(isOnItsWay)) return;
      this.#writes.delete(pending);
      if (!pending.isSettled) yield pending;
    }
  }
}

function isUnfinishedRead({ isRead, hasEnded }: CallPosition): boolean {
  return isRead && !hasEnded;
}

/** A get that is held itself may wait for long, so it delays only its own key. */
function isOnItsWay(position: CallPosition): boolean {
  return isUnfinishedRead(position) && position.earlier.length === 0 && position.write === null;
}
