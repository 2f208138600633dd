import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { isSupportedLayout, newestMeta, pageCountOf } from './page-format.ts';

/**
 * Checks an LMDB file before LMDB maps it. LMDB trusts the page size and the page count in the
 * header, and reading a page that is missing from the file kills the process with SIGBUS.
 *
 * The first two pages are meta pages, which LMDB writes alternately:
 *
 *     offset 24  u32 magic   28  u32 version   48  u32 page size
 */
const MAGIC_AT = 24;
const MAGIC = 0xbeef_c0de;
const VERSION_AT = 28;
const PAGE_BYTES_AT = 48;
const VALID_PAGE_SIZES = [4096, 8192, 16_384, 32_768, 65_536];
const HEADER_BYTES = 168;
/**
 * How much shorter than its header claims a file may be. One transaction leaves far less unwritten.
 */
const MAX_UNWRITTEN_BYTES = 2 ** 32;

/** Returns the reason why a file is not an LMDB file, or null if it is valid, empty or missing. */
export function findHeaderError(path: string): string | null {
  if (!existsSync(path)) return null;
  using file = openDescriptor(path, 'r');
  const stats = fstatSync(file.fd);
  if (!stats.isFile()) return 'it is not a regular file';
  if (stats.size === 0) return null;
  const first = readAt(file.fd, 0, HEADER_BYTES);
  const pageBytes = first.readUInt32LE(PAGE_BYTES_AT);
  if (!VALID_PAGE_SIZES.includes(pageBytes)) return 'it does not start like an LMDB file';
  const second = readAt(file.fd, pageBytes, HEADER_BYTES);
  const areBothMetaPages =
    first.readUInt32LE(MAGIC_AT) === MAGIC &&
    second.readUInt32LE(MAGIC_AT) === MAGIC &&
    second.readUInt32LE(VERSION_AT) === first.readUInt32LE(VERSION_AT);
  if (
    !areBothMetaPages ||
    !isSupportedLayout(first) ||
    second.readUInt32LE(PAGE_BYTES_AT) !== pageBytes
  ) {
    return 'its meta pages are invalid';
  }
  const pages = Math.max(pageCountOf(first), pageCountOf(second));
  const isPlausible = pages * pageBytes <= stats.size + MAX_UNWRITTEN_BYTES;
  return isPlausible ? null : `it has ${stats.size} bytes, but its header claims ${pages} pages`;
}

/** Returns the current meta page of a file that has passed `findHeaderError`. */
export function readMetaPage(path: string): Buffer {
  using file = openDescriptor(path, 'r');
  const pageBytes = readAt(file.fd, 0, HEADER_BYTES).readUInt32LE(PAGE_BYTES_AT);
  return newestMeta(readAt(file.fd, 0, 2 * pageBytes));
}

export function openDescriptor(path: string, flags: string): Disposable & { readonly fd: number } {
  const fd = openSync(path, flags);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}

/** Bytes past the end of the file read as zeros. A single read may return fewer bytes than requested. */
export function readAt(fd: number, offset: number, length: number): Buffer {
  const target = Buffer.alloc(length);
  for (let filled = 0; filled < length;) {
    const bytes = readSync(fd, target, filled, length - filled, offset + filled);
    if (bytes === 0) break;
    filled += bytes;
  }
  return target;
}

/**
 * Extends a shorter file to `bytes` with zeros. LMDB may leave free pages at the end unwritten. If
 * pages in use are missing, LMDB reports the zeros as corruption.
 */
export function extendFile(path: string, bytes: number): void {
  if (statSync(path).size < bytes) truncateSync(path, bytes);
}
