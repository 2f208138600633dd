import type { Change, PrefixOptions, PutOptions, PutResult, RangeResult } from '../operations.ts';
import type { WatchOptions } from '../options.ts';
import type { AnyItem, Ready } from '../watch/items.ts';
import type { Watch } from '../watch/watch.ts';
import type { KeepAliveLease } from './keep-alive-lease.ts';

/** The methods of `Client` that locks, elections and mirrors are built on. */
export interface RecipeClient {
  lease(ttlMs: number): Promise<KeepAliveLease>;
  put(key: string, value: unknown, options?: PutOptions): Promise<PutResult>;
  prefix(prefix: string, options?: PrefixOptions): Promise<RangeResult>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true; readonly onCompacted: 'reread' },
  ): Watch<AnyItem<Value>>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true },
  ): Watch<Change<Value> | Ready>;
  watch<Value = unknown>(options?: WatchOptions): Watch<Change<Value>>;
}
