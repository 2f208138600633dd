import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../client/client.ts';
import { unpack } from '../../protocol/msgpack/decode.ts';
import type { Applied } from '../../storage/state-machine.ts';
import { invariant } from '../violation.ts';

/** The sequence of committed key changes, collected from the nodes that apply them. */
export class CommittedChanges {
  readonly #byRev = new Map<number, Change>();
  /** The rev of the last change. */
  rev = 0;

  addApplied(results: readonly Applied[]): void {
    for (const { rev, key, value } of results.flatMap(({ changes }) => changes)) {
      const content = value === null ? { deleted: true as const } : { value: decodeValue(value) };
      this.add({ rev, key, ...content });
    }
  }

  /**
   * Records a change.
   *
   * @throws {InvariantViolation} if a different change has the same rev.
   */
  add(change: Change): void {
    const { rev } = change;
    if (rev === this.rev + 1) this.append(change);
    else invariant(isSame(this.at(rev), change), `nodes applied different changes at rev ${rev}`);
  }

  protected append(change: Change): void {
    this.rev = change.rev;
    this.#byRev.set(change.rev, change);
  }

  at(rev: number): Change | null {
    return this.#byRev.get(rev) ?? null;
  }
}

function decodeValue(bytes: Uint8Array): unknown {
  const unpacked = unpack(bytes);
  invariant(typeof unpacked !== 'string', `cannot decode an applied value: ${unpacked}`);
  return unpacked.value;
}

export function isSame(a: Change | null | undefined, b: Change): boolean {
  return (
    a?.rev === b.rev &&
    a.key === b.key &&
    a.deleted === b.deleted &&
    isDeepStrictEqual(a.value, b.value)
  );
}
