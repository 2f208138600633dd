import type { Inlined } from './inlined.ts';

// The errors in this file end a stream or the process. A rejected request is not one of them: it
// is returned as a value.

import { brand } from './brand.ts';

/** A bug in raftmq. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/** The disk failed, or contains data that cannot be interpreted safely. The node stops. */
export class StorageError extends Error {
  static {
    brand(StorageError, 'StorageError');
  }

  override readonly name = 'StorageError';
  readonly code: StorageCode;

  constructor(code: StorageCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The node's state differs from the one on which a majority of the voters agrees. */
export class DivergenceError extends StorageError {
  readonly isDivergence = true;

  constructor(message: string) {
    super('CORRUPT', message);
  }
}

/** An error from another thread keeps its properties, but not its subclass. */
export function isDivergence(error: unknown): error is DivergenceError {
  return error instanceof StorageError && 'isDivergence' in error;
}

export type StorageCode = Inlined<
  | 'IO'
  | 'FULL'
  | 'LOCKED'
  /** The data belongs to another node, cluster or program. */
  | 'FOREIGN'
  /** The node was removed from the cluster. */
  | 'REMOVED'
  /** Acknowledged data cannot be read back as it was written. */
  | 'CORRUPT'
  /** The data needs a newer version of raftmq. */
  | 'TOO_NEW'
>;

/**
 * The configuration or the command line is invalid. `problems` lists every error that was found.
 */
export class ConfigError extends Error {
  static {
    brand(ConfigError, 'ConfigError');
  }

  override readonly name = 'ConfigError';
  /** One message for each mistake. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(problems.join('\n'));
    this.problems = problems;
  }
}

/** The cluster rejects this node's identity. Restarting the node does not help. */
export class IdentityError extends Error {
  static {
    brand(IdentityError, 'IdentityError');
  }

  override readonly name = 'IdentityError';
}

/** A node with an empty log started as an initial member, but its cluster exists without it. */
export class NotMemberError extends IdentityError {}

/** The cluster has enabled a version that this node does not support. */
export class UnsupportedVersionError extends IdentityError {}

/** A socket failed, for example because its port could not be bound. */
export class TransportError extends Error {
  static {
    brand(TransportError, 'TransportError');
  }

  override readonly name = 'TransportError';
}

/** A state, an input or a result contains a value that cannot be encoded and restored exactly. */
export class UnsupportedValueError extends TypeError {
  override readonly name = 'UnsupportedValueError';
}
