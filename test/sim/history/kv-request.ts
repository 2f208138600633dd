export type KvExpectation = {
  readonly value?: unknown;
  readonly rev?: number;
  readonly created?: number;
  readonly absent?: true;
};
export type KvCondition = { readonly key: string; readonly expect: KvExpectation };

/**
 * A request to the key-value database. Each string that a run writes is unique and identifies its write.
 */
export type KvRequest = {
  readonly op: string;
  readonly key?: string;
  readonly value?: unknown;
  readonly expect?: KvExpectation;
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
  readonly limit?: number;
  readonly since?: number;
  readonly read?: 'linearizable' | 'lease' | 'stale';
  readonly atLeast?: number;
  readonly if?: readonly KvCondition[];
  readonly then?: readonly KvRequest[];
  readonly else?: readonly KvRequest[];
  readonly by?: number;
  readonly all?: boolean;
  readonly reverse?: boolean;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly withTtl?: boolean;
  readonly withLeases?: boolean;
  readonly lease?: number | 'keep';
  readonly unused?: boolean;
  readonly crashed?: boolean;
  readonly ifFree?: boolean;
  readonly deleteKey?: string;
  readonly rev?: number;
  readonly ttl?: number;
  readonly session?: number;
  readonly seq?: number;
  readonly acked?: number;
  readonly follows?: number;
  readonly behind?: number | readonly number[] | readonly [first: number, bits: Uint8Array];
  readonly offer?: number;
  readonly offeredAt?: number;
};
