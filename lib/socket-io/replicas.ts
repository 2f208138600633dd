import { parseProcessId } from './frames.ts';
import type { Roster } from './roster.ts';
import { SilenceDetector, type SilenceListener } from './silence-detector.ts';

/** The other adapters of one namespace. An adapter counts for as long as the roster has its process. */
export class Replicas {
  /** Tracks the adapters that have not been heard since a gap. */
  readonly silence: SilenceDetector;
  readonly #roster: Roster;
  readonly #onAbsent: (uid: string) => void;
  /** The process of each adapter. */
  readonly #processes = new Map<string, string>();

  constructor(roster: Roster, { requestEcho, onAbsent }: SilenceListener) {
    this.#roster = roster;
    this.#onAbsent = onAbsent;
    this.silence = new SilenceDetector({ requestEcho, onAbsent: (uid) => this.remove(uid) });
  }

  /** Returns the adapters for which a request waits. */
  list(): readonly string[] {
    return [...this.#processes].flatMap(([uid, id]) => (this.#roster.isAbsent(id) ? [] : uid));
  }

  listInProcess(processId: string): readonly string[] {
    return [...this.#processes].flatMap(([uid, id]) => (id === processId ? uid : []));
  }

  onHeard(uid: string): void {
    const id = this.#processes.getOrInsertComputed(uid, () => parseProcessId(uid));
    this.silence.forget(uid);
    this.#roster.onHeard(id);
  }

  /** A lost message may have closed an adapter whose process keeps running. */
  onGap(): void {
    for (const uid of this.#processes.keys()) this.silence.expect(uid);
  }

  /** Asks the nodes whether the processes of these adapters have ended. */
  verify(uids: Iterable<string>): void {
    for (const uid of uids) {
      const id = this.#processes.get(uid);
      if (id) this.#roster.verify(id);
    }
  }

  remove(uid: string): void {
    this.#processes.delete(uid);
    this.silence.forget(uid);
    this.#onAbsent(uid);
  }
}
