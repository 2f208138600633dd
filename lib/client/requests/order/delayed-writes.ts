import { findOperation } from '../../../protocol/client/operations.ts';
import type { CallPosition, ClientRequest } from '../pending-request.ts';
import { isRenewal, type RequestSpec } from '../request-spec.ts';

/**
 * A write has to wait for the reply to a get that has no logged read, as on an older cluster or without a
 * session. The client's later writes then wait with it. Otherwise a get anywhere in the application would
 * let the release of a lock, or a publish, leave before a put that was called first. Only first attempts
 * wait here, so this is no guarantee during a failover.
 */
export class DelayedWrites {
  readonly #writes = new Set<ClientRequest>();

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  /** Whether a new request has to wait here. */
  mustWait(spec: RequestSpec, position: CallPosition | null): boolean {
    if (this.isEmpty && !position?.earlier.some(isOrdinaryRead)) return false;
    // A part of an earlier call must pass, because the writes here may be waiting for that call.
    if (spec.origin === 'internal' || spec.isRelayed || position?.hasLater || position?.isRead)
      return false;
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

function isOrdinaryRead({ isRead, hasEnded, write }: CallPosition): boolean {
  return isRead && !hasEnded && write === null;
}

/** A get that is held itself, or that requires a revision, may wait for long. It delays only its own key. */
function isOnItsWay(position: CallPosition): boolean {
  if (!isOrdinaryRead(position) || position.earlier.length > 0) return false;
  return !position.gets?.list().some(([, { atLeast }]) => atLeast > 0);
}
