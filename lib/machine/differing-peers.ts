import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeId } from '../raft/types.ts';

export const DIFFERING_PEERS_FILE = 'differing';

/**
 * Remembers across a restart which peers have another state than this node. A difference that is
 * older than the restart says nothing about the new code. The file is not synced, and may be lost.
 */
export class DifferingPeers {
  readonly beforeStart: readonly NodeId[];
  readonly #path: string;
  readonly #onError: (error: unknown) => void;
  readonly #current: Set<NodeId>;

  constructor(directory: string, onError: (error: unknown) => void) {
    this.#path = join(directory, DIFFERING_PEERS_FILE);
    this.#onError = onError;
    this.beforeStart = this.#read();
    this.#current = new Set(this.beforeStart);
  }

  record(peer: NodeId, differs: boolean): void {
    if (this.#current.has(peer) === differs) return;
    if (differs) this.#current.add(peer);
    else this.#current.delete(peer);
    try {
      writeFileSync(this.#path, [...this.#current].join(' '), { mode: 0o600 });
    } catch (error) {
      this.#onError(error);
    }
  }

  #read(): readonly NodeId[] {
    try {
      return readFileSync(this.#path, 'latin1').match(/\d+/g)?.map(Number) ?? [];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#onError(error);
      return [];
    }
  }
}
