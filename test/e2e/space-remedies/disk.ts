import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FileSystem } from '../support/filled-disk.ts';

const INODES = 256;
/** The size of a disk, as a multiple of the space that it leaves to the nodes at first. */
const SIZE_FACTOR = 4;
const STEP = Buffer.alloc(4096);

/** A real file system, on which another program has files that an operator can delete. */
export class SharedDisk {
  readonly #path: string;
  readonly #foreign: string;

  constructor(path: string) {
    this.#path = path;
    this.#foreign = join(path, 'foreign');
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.#path);
    return bavail * bsize;
  }

  mount(fileSystem: FileSystem, freeBytes: number): void {
    const [path, size] = [this.#path, `${Math.ceil((SIZE_FACTOR * freeBytes) / 1024)}k`];
    mkdirSync(path, { recursive: true });
    if (fileSystem === 'ext4') {
      const options = ['-q', '-b', '4096', '-m', '0', '-N', `${INODES}`];
      execFileSync('mkfs.ext4', [...options, `${path}.image`, size]);
      execFileSync('mount', ['-o', 'loop', `${path}.image`, path]);
    } else {
      execFileSync('mount', [
        '-t',
        'tmpfs',
        '-o',
        `size=${size},nr_inodes=${INODES}`,
        'none',
        path,
      ]);
    }
    mkdirSync(this.#foreign);
    execFileSync('fallocate', ['-l', `${this.freeBytes - freeBytes}`, join(this.#foreign, 'old')]);
  }

  unmount(): void {
    spawnSync('umount', ['-l', this.#path]);
  }

  fillUntil(freeBytes: number): void {
    untilFull(() => {
      while (this.freeBytes > freeBytes) appendFileSync(join(this.#foreign, 'log'), STEP);
    });
  }

  useUpInodes(): void {
    untilFull(() => {
      for (let i = 0; i < 2 * INODES; i += 1) writeFileSync(join(this.#foreign, `${i}`), '');
    });
  }

  removeForeignFiles(): void {
    rmSync(this.#foreign, { recursive: true });
  }
}

function untilFull(write: () => void): void {
  try {
    write();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  }
}
