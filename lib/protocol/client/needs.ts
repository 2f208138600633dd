/** The values of the column `needs` in the table of operations. */
import type { KeyRange } from './key-bounds.ts';

export type NameAction = 'publish' | 'work' | 'manage' | 'send' | 'subscribe';

/** One thing that a request accesses, which a token of the HTTP gateway must be granted. */
export type Need =
  | { readonly kind: 'key'; readonly action: 'read' | 'write'; readonly key: string }
  | { readonly kind: 'range'; readonly action: 'read' | 'write'; readonly range: KeyRange }
  /** A queue or a channel. The empty name stands for all of them. */
  | { readonly kind: 'name'; readonly action: NameAction; readonly name: string }
  | { readonly kind: 'lease'; readonly lease: number }
  | { readonly kind: 'newLease' }
  /** Everything that a step of a `txn` needs. */
  | { readonly kind: 'step'; readonly step: Step };

type Step = { readonly op: string };
type WithKey = { readonly key: { readonly text: string } };
type WithLease = { readonly lease?: number | 'keep' | null };
type WithQueue = { readonly queue: string };
type Txn = {
  readonly if: readonly WithKey[] | null;
  readonly then: readonly Step[] | null;
  readonly else: readonly Step[] | null;
};

export function readsKey({ key }: WithKey): readonly Need[] {
  return [{ kind: 'key', action: 'read', key: key.text }];
}

export function writesKey(args: WithKey & WithLease): readonly Need[] {
  return [{ kind: 'key', action: 'write', key: args.key.text }, ...usesLease(args)];
}

export function readsRange(range: KeyRange): readonly Need[] {
  return [{ kind: 'range', action: 'read', range }];
}

export function writesRange(range: KeyRange): readonly Need[] {
  return [{ kind: 'range', action: 'write', range }];
}

export function readsPrefix({ prefix }: Pick<KeyRange, 'prefix'>): readonly Need[] {
  return readsRange({ from: null, to: null, prefix });
}

export function readsEverything(): readonly Need[] {
  return readsPrefix({ prefix: null });
}

export function grantsLease(): readonly Need[] {
  return [{ kind: 'newLease' }];
}

export function usesLease({ lease }: WithLease): readonly Need[] {
  return typeof lease === 'number' ? [{ kind: 'lease', lease }] : [];
}

/** Both branches count, because the state decides which of them runs. */
export function runsTxn(txn: Txn): readonly Need[] {
  const steps = [...(txn.then ?? []), ...(txn.else ?? [])];
  return [
    ...(txn.if ?? []).flatMap(readsKey),
    ...steps.map((step): Need => ({ kind: 'step', step })),
  ];
}

export function publishes({ queue }: WithQueue): readonly Need[] {
  return [{ kind: 'name', action: 'publish', name: queue }];
}

export function works(args: WithQueue & WithLease): readonly Need[] {
  return [{ kind: 'name', action: 'work', name: args.queue }, ...usesLease(args)];
}

export function manages({ queue }: WithQueue): readonly Need[] {
  return [{ kind: 'name', action: 'manage', name: queue }];
}

/** A worker may pause a group for a time, as after a 429. It can hold a group back by a snooze anyway. */
export function pauses(args: WithQueue & Record<'group' | 'for', unknown>): readonly Need[] {
  return args.group === null || args.for === null ? manages(args) : works(args);
}

/** A queue publishes the notices of its dead letters on behalf of whoever names their target. */
export function configures(
  args: WithQueue & { readonly deadLetterQueue: string | null },
): readonly Need[] {
  const { deadLetterQueue: queue } = args;
  return [...manages(args), ...(queue ? publishes({ queue }) : [])];
}

export function managesEverything(): readonly Need[] {
  return manages({ queue: '' });
}

export function sends({ channel }: { readonly channel: string }): readonly Need[] {
  return [{ kind: 'name', action: 'send', name: channel }];
}
