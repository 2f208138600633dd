/** The result of `initial` is logged, because later code must replay the log from the same state. */
import type { Request } from '../protocol/client/request.ts';
import { type Layout, LayoutRecorder } from './codec/layout.ts';
import { decodeExact, encodeExact } from './codec/values.ts';
import { decodeRaw } from './messages.ts';

/** The arguments of the first `machine.enable`. `memories` is present only if views share memory. */
export type InitialArguments = {
  readonly state: readonly Buffer[];
  readonly memories?: Layout['memories'];
};

/**
 * Copies the initial state as `structuredClone` would: views still share memory, and nothing is
 * frozen, so that it may be made of constants.
 *
 * @throws {UnsupportedValueError} with the path of a value that cannot be restored.
 */
export function encodeInitialState(value: unknown): InitialArguments {
  const layout = new LayoutRecorder();
  const state = encodeExact(value, 'state', { layout });
  const steps = layout.finish();
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value ? { state, memories: step.value.memories } : { state };
  }
}

/** The layout of a state that fits in a request cannot need more, unless a client has forged it. */
const MEMORY_BYTES_MAX = 1 << 28;

/** @throws {TypeError} if the arguments are malformed. */
export function decodeInitialState(args: Request['args']): unknown {
  const [state, memories = []] = ['state', 'memories'].map((name) => {
    const raw = args.get(name);
    return raw && decodeRaw(raw);
  }) as [unknown, Layout['memories']?];
  const lengths = memories.map(({ bytes }) => (bytes instanceof Uint8Array ? 0 : Math.abs(bytes)));
  if (!(lengths.reduce((sum, length) => sum + length, 0) <= MEMORY_BYTES_MAX)) {
    throw new TypeError('the memories of the initial state are malformed');
  }
  return decodeExact(state, memories);
}
