/**
 * The file by which a process shows that its workers may still be running. It lists their leases, and the
 * kernel ends its lock only with the process, so a frozen process keeps it, and so does one that has lost
 * its node. Without the file, as on a full disk, the leases only expire later.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { WORKERS_PREFIX } from '../../storage/data-dir/file-names.ts';
import { tryLock } from '../../storage/data-dir/lock.ts';
import { openForOwner } from '../../storage/data-dir/owner.ts';
import { attempt } from '../../util/attempt.ts';

/** `endedAt` is the time at which another process first found the file without its lock. */
type Ended = { readonly leases: readonly number[]; readonly endedAt: number };
type Contents = { readonly format: 1; readonly file: string } & Partial<Ended>;

/** The names of the files that this process holds. */
export const OWN_FILES: Set<string> = new Set();

export class WorkerFile {
  readonly #root: string;
  readonly #leases = new Set<number>();
  #file: LockedFile | null = null;

  constructor(root: string) {
    this.#root = root;
  }

  add(lease: number): void {
    this.#leases.add(lease);
    this.#update();
  }

  delete(lease: number): void {
    if (this.#leases.delete(lease)) this.#update();
  }

  #update(): void {
    const file = this.#file ?? LockedFile.tryOpen(this.#root, WORKERS_PREFIX + randomUUID());
    if (file === null) return;
    this.#file = this.#leases.size > 0 ? file : null;
    if (this.#file === null) return file.close({ remove: true });
    OWN_FILES.add(file.name);
    file.write([...this.#leases]);
  }
}

export class LockedFile {
  readonly name: string;
  readonly #root: string;
  readonly #fd: number;

  /** Opens or creates a file. Returns null unless it gets the lock. */
  static tryOpen(root: string, name: string): LockedFile | null {
    const fd = attempt(() => openForOwner(root, name));
    if (fd === null) return null;
    if (attempt(() => tryLock(fd, true))) return new LockedFile(root, name, fd);
    closeSync(fd);
    return null;
  }

  private constructor(root: string, name: string, fd: number) {
    this.#root = root;
    this.name = name;
    this.#fd = fd;
  }

  /** Spaces cover the rest of the earlier text, so that a crash cannot come between a write and a truncation. */
  write(leases: readonly number[], endedAt?: number): void {
    attempt(() => {
      const contents = { format: 1, file: this.#identify(), leases, endedAt };
      writeSync(this.#fd, JSON.stringify(contents).padEnd(fstatSync(this.#fd).size), 0);
    });
  }

  /** Records the end of the file's process, once. Only the file that it has locked has leases. */
  readEnded(now: number): Ended {
    const ended = attempt(() => {
      const { format, file, leases, endedAt }: Contents = JSON.parse(
        readFileSync(this.#fd, 'utf8'),
      );
      if (format !== 1 || file !== this.#identify() || !Array.isArray(leases)) return null;
      if (endedAt === undefined) this.write(leases, now);
      return { leases, endedAt: endedAt ?? now };
    });
    return ended ?? { leases: [], endedAt: 0 };
  }

  close({ remove }: { readonly remove: boolean }): void {
    if (remove) attempt(() => rmSync(join(this.#root, this.name)));
    OWN_FILES.delete(this.name);
    closeSync(this.#fd);
  }

  /** Names the kernel and the inode. A copy, or the same disk under another kernel, never had the lock. */
  #identify(): string {
    const kernel = attempt(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim());
    const { dev, ino } = fstatSync(this.#fd, { bigint: true });
    return `${kernel ?? hostname()}:${dev}:${ino}`;
  }
}
