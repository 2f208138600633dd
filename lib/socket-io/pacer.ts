/** A burst continues without a replica that has not confirmed a probe after this many checks. */
const WAIT_CHECKS_MAX = 5;

type Wait = { readonly missing: Set<string>; readonly resolve: () => void; checks: number };

/**
 * Makes a burst wait for the replicas that receive it. A node buffers only so much for a subscriber,
 * and a replica stops reading while it writes to many sockets or decodes a large response.
 */
export class Pacer {
  readonly #sendProbe: (probe: number) => void;
  /** The replicas that have let a wait expire, and have confirmed nothing since. */
  #stalled = new Set<string>();
  #probe = 0;
  #wait: Wait | null = null;

  constructor(sendProbe: (probe: number) => void) {
    this.#sendProbe = sendProbe;
  }

  get awaited(): readonly string[] {
    return [...(this.#wait?.missing ?? [])];
  }

  /** Resolves once the replicas have read what was sent so far. Calls must not overlap. */
  async wait(replicas: readonly string[]): Promise<void> {
    this.#stalled = new Set(replicas.filter((uid) => this.#stalled.has(uid)));
    this.#sendProbe(++this.#probe);
    const missing = new Set(replicas.filter((uid) => !this.#stalled.has(uid)));
    if (missing.size === 0) return;
    await new Promise<void>((resolve) => {
      this.#wait = { missing, resolve, checks: 0 };
    });
    this.#wait = null;
  }

  onConfirmed(uid: string, probe: number): void {
    this.#stalled.delete(uid);
    if (probe === this.#probe) this.stopWaitingFor(uid);
  }

  stopWaitingFor(uid: string): void {
    this.#wait?.missing.delete(uid);
    if (this.#wait?.missing.size === 0) this.#wait.resolve();
  }

  /** Call it once per second. */
  check(): void {
    if (this.#wait === null || ++this.#wait.checks < WAIT_CHECKS_MAX) return;
    for (const uid of this.#wait.missing) this.#stalled.add(uid);
    this.#wait.resolve();
  }
}
