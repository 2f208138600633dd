export const HEARTBEAT_CHECKS = 5;
/** A replica is overdue after this many silent checks. */
const SILENT_CHECKS_MAX = 10;

export type SilenceListener = {
  /** Sends a message that this replica will receive itself. */
  readonly requestEcho: () => void;
  readonly onAbsent: (uid: string) => void;
};

/**
 * Decides when requests stop waiting for a silent replica. Silence counts only if this replica hears its
 * own messages. Otherwise a replica that is blocked or cut off would take its own sockets for all there are.
 */
export class SilenceDetector {
  readonly #listener: SilenceListener;
  readonly #silentChecks = new Map<string, number>();
  #awaitsEcho = false;

  constructor(listener: SilenceListener) {
    this.#listener = listener;
  }

  get isIdle(): boolean {
    return this.#silentChecks.size === 0;
  }

  onHeard(uid: string): void {
    this.#silentChecks.set(uid, 0);
  }

  /** Starts to count the silence of a replica, unless it is counted already. */
  expect(uid: string): void {
    if (!this.#silentChecks.has(uid)) this.onHeard(uid);
  }

  forget(uid: string): void {
    this.#silentChecks.delete(uid);
  }

  onEcho(): void {
    if (!this.#awaitsEcho) return;
    this.#awaitsEcho = false;
    for (const uid of this.#listOverdue()) {
      this.#silentChecks.delete(uid);
      this.#listener.onAbsent(uid);
    }
  }

  /** Call it once per second. */
  check(): void {
    for (const [uid, count] of this.#silentChecks)
      this.#silentChecks.set(uid, this.#awaitsEcho ? 0 : count + 1);
    if (this.#listOverdue().length === 0) return;
    this.#awaitsEcho = true;
    this.#listener.requestEcho();
  }

  #listOverdue(): readonly string[] {
    return [...this.#silentChecks].flatMap(([uid, count]) =>
      count >= SILENT_CHECKS_MAX ? uid : [],
    );
  }
}
