/** Each ends a stream or the process: a refusal of a request is a value. */

export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/** The disk failed, or holds what this program must not guess about. The node stops. */
export class StorageError extends Error {
  override readonly name = 'StorageError';
  readonly code: StorageCode;

  constructor(code: StorageCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

export type StorageCode =
  | 'IO'
  | 'FULL'
  | 'LOCKED'
  | 'FOREIGN'
  | 'REMOVED'
  /** Bytes that were acknowledged once cannot be read back as they were written. */
  | 'CORRUPT'
  | 'TOO_NEW';

/** The configuration or the command line cannot be used. Holds every problem that was found. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(problems.join('\n'));
    this.problems = problems;
  }
}

/** The cluster does not take this node for one of its own. Starting it again does not help. */
export class IdentityError extends Error {
  override readonly name = 'IdentityError';
}

export class TransportError extends Error {
  override readonly name = 'TransportError';
}
