import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  type Stats,
  writeFileSync,
} from 'node:fs';
import { throwConfigError, throwConfigErrorIf, throwUnreadable } from '../util/config-errors.ts';
import { decodeText } from '../util/decode.ts';
import { ConfigError } from '../util/errors.ts';
import { derivePublicKey, isValidKey, type KeyPair } from './curve.ts';

/**
 * A certificate in the format of CZMQ (`zcert`) and pyzmq. NAME.key is public, and NAME.key_secret
 * also contains the secret key.
 */
export type KeyFile = {
  readonly publicKey: string;
  readonly secretKey: string | null;
  readonly metadata: { readonly [name: string]: string };
};

/** `isTrusted` skips the check of the file's permissions. */
type ReadOptions = { readonly isTrusted?: boolean };

/**
 * Reads and validates a key file.
 * @throws {ConfigError} that names the file and the remedy, and never quotes a secret key.
 */
export function readKeyFile(path: string, options: ReadOptions = {}): KeyFile {
  const decoded = decodeText(readBoundedFile(path, options));
  if ('problem' in decoded) throwConfigError(`${path}: ${decoded.problem}`);
  const {
    'public-key': declaredKey,
    'secret-key': secretKey,
    ...metadata
  } = parseEntries(path, decoded.text);
  const publicKey =
    (secretKey === undefined ? declaredKey : derivePublicKey(secretKey)) ??
    throwConfigError(`${path} is not a key file: it has no public-key = "…" line`);
  const remedy = 'restore the original file';
  const isMismatched = declaredKey !== undefined && declaredKey !== publicKey;
  throwConfigErrorIf(isMismatched && `${path}: public-key does not match secret-key: ${remedy}`);
  return { publicKey, secretKey: secretKey ?? null, metadata };
}

export function readSecretFile(path: string, options: ReadOptions = {}): KeyFile & KeyPair {
  const { secretKey, ...file } = readKeyFile(path, options);
  if (secretKey !== null) return { ...file, secretKey };
  const secretPath = existsSync(`${path}_secret`)
    ? `${path}_secret`
    : 'the matching NAME.key_secret file';
  return throwConfigError(`${path} contains only a public key: use ${secretPath}`);
}

const FILE_BYTES_MAX = 64 * 1024;

function readBoundedFile(path: string, { isTrusted }: ReadOptions): Buffer {
  let file: number | null = null;
  try {
    file = openSync(path, 'r');
    const stats = fstatSync(file);
    const isTooLarge = stats.isFile() && stats.size > FILE_BYTES_MAX;
    throwConfigErrorIf(isTooLarge && `${path} is not a key file: it has ${stats.size} bytes`);
    const bytes = readAtMost(file, FILE_BYTES_MAX + 1);
    // A pipe or a device does not report its size.
    throwConfigErrorIf(
      bytes.length > FILE_BYTES_MAX &&
        `${path} is not a key file: it has more than ${FILE_BYTES_MAX} bytes`,
    );
    if (stats.isFile() && !isTrusted)
      throwConfigErrorIf(checkPermissions(path, stats, containsSecretKey(bytes)));
    return bytes;
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    return throwUnreadableKey(path, error);
  } finally {
    if (file !== null) closeSync(file);
  }
}

/** The message names the user, because the operator who reads it is often root and can read the file. */
export function throwUnreadableKey(path: string, error: unknown): never {
  const uid = process.geteuid?.();
  if (uid === undefined || (error as NodeJS.ErrnoException).code !== 'EACCES')
    throwUnreadable(path, error);
  return throwConfigError(
    `cannot read ${path}: permission denied for the user ${uid}; run as its owner, or change the owner with chown -R ${uid} ${shellQuote(path)}`,
  );
}

function readAtMost(file: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  let filled = 0;
  while (filled < length) {
    const count = readSync(file, bytes, filled, length - filled, null);
    if (count === 0) break;
    filled += count;
  }
  return bytes.subarray(0, filled);
}

/** Detects a secret key by content, so the file's name and text encoding do not matter. */
function containsSecretKey(bytes: Buffer): boolean {
  return bytes.toString('latin1').replaceAll('\0', '').includes('secret-key');
}

/**
 * Returns an error message if the file's permissions are too open, and otherwise null. A secret
 * owned by root may be group-readable, because secret managers install files that way.
 */
export function checkPermissions(path: string, stats: Stats, isSecret: boolean): string | null {
  if (process.platform === 'win32') return null;
  const isOwnedByRoot = stats.uid === 0 && process.getuid?.() !== 0;
  const mode = stats.mode & 0o777;
  if (isSecret && (mode & (isOwnedByRoot ? 0o037 : 0o077)) !== 0) {
    return (
      `${path} contains a secret key and is accessible to other users: ` +
      `run chmod 600 ${shellQuote(path)}`
    );
  }
  if ((mode & 0o002) === 0 || isOnReadOnlyMount(path)) return null;
  return `${path} controls access and is writable by all users: run chmod o-w ${shellQuote(path)}`;
}

/** Kubernetes mounts a Secret read-only, but gives its directory the mode 1777. */
function isOnReadOnlyMount(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EROFS';
  }
}

export function shellQuote(path: string): string {
  return /^[\w./:@%+=-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`;
}

/** Matches any quotation mark. Keys, names and roles never contain one. */
const QUOTE = /["'`\u2018-\u201f\u00ab\u00bb]/;
const ENTRY_NAME = /^\s*([\w-]+)\s*=/;
const QUOTED_VALUE = /^"([^"]*)"\s*(?:#|$)/;

/**
 * Parses `name = "value"`, or returns null for any other line. The steps are separate because one
 * pattern for the whole line backtracks for minutes on long runs of blanks or quotes.
 */
function parseEntry(line: string): { readonly name: string; readonly value: string } | null {
  const [prefix = '', name] = ENTRY_NAME.exec(line) ?? [];
  if (name === undefined) return null;
  const rawValue = line.slice(prefix.length).trim();
  const value = QUOTED_VALUE.exec(rawValue)?.[1] ?? rawValue;
  let [start, end] = [0, value.length];
  while (start < end && QUOTE.test(value.charAt(start))) start += 1;
  while (start < end && QUOTE.test(value.charAt(end - 1))) end -= 1;
  return { name, value: value.slice(start, end).trim() };
}

/** Parses every `name = "value"` line, ignoring sections and indentation. */
function parseEntries(path: string, text: string): { readonly [name: string]: string } {
  const entries = new Map<string, string>();
  for (const [index, line] of text.split(/\r\n|\n|\r/).entries()) {
    const entry = parseEntry(line);
    if (entry === null) continue;
    const { name, value } = entry;
    const location = `${path}, line ${index + 1}: ${name}`;
    if (name.endsWith('-key') && !isValidKey(value)) {
      const detail = value.length === 40 ? 'invalid Z85 characters' : `${value.length} characters`;
      throwConfigError(
        `${location} has ${detail}, expected 40 characters of Z85: copy the complete file`,
      );
    }
    const isConflicting = (entries.get(name) ?? value) !== value;
    throwConfigErrorIf(
      isConflicting && `${location} appears twice with different values: remove one`,
    );
    entries.set(name, value);
  }
  return Object.fromEntries(entries);
}

export function formatKeyFile({ publicKey, secretKey, metadata }: KeyFile, comment = ''): string {
  const kind = secretKey === null ? 'Public' : '**Secret**';
  const created = new Date().toISOString().slice(0, 10);
  const entries = Object.entries({ ...metadata, created });
  return [
    `#   ZeroMQ CURVE ${kind} Certificate`,
    ...(comment === '' ? [] : [`#   ${comment}`]),
    ...['', 'metadata', ...entries.map(([name, value]) => `    ${name} = "${value}"`)],
    ...['curve', `    public-key = "${publicKey}"`],
    ...(secretKey === null ? [] : [`    secret-key = "${secretKey}"`]),
    '',
  ].join('\n');
}

/** Writes a key file, with mode 0600 if it contains a secret. It never overwrites a file. */
export function writeKeyFile(path: string, file: KeyFile, comment = ''): void {
  try {
    const mode = file.secretKey === null ? 0o644 : 0o600;
    writeFileSync(path, formatKeyFile(file, comment), { flag: 'wx', mode });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const detail = code === 'EEXIST' ? 'it already exists and was not overwritten' : message;
    throwConfigError(`cannot write ${path}: ${detail}`);
  }
}
