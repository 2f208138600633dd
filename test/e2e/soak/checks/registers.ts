import { checkLinearizable, type Model } from '../../../../lib/sim/history/linearizable.ts';
import {
  formatRequest,
  type Operation,
  type ReplyFields,
} from '../../../../lib/sim/history/operation.ts';
import type { KvRequest } from '../../../sim/history/kv-request.ts';

/** A search of this length takes a few milliseconds, so it does not delay the other workloads. */
const STEPS_MAX = 20_000;

const MISSING = 'missing';

/** The model of one key. Its state is its value. */
const REGISTER: Model<unknown, KvRequest, ReplyFields> = {
  init: MISSING,
  step(state, { op, value, expect }, reply) {
    const holds = (field: string, expected: unknown): boolean =>
      reply === null || (reply[field] ?? MISSING) === expected;
    if (op === 'get') return holds('value', state) ? state : null;
    if (op === 'put') return value;
    if (op === 'delete') return holds('deleted', state !== MISSING) ? MISSING : null;
    const matches = state === (expect?.value ?? MISSING);
    if (!holds('swapped', matches)) return null;
    return matches ? value : state;
  },
  kind: ({ op }) => (op === 'get' ? 'read' : 'write'),
  partition: ({ key }) => key ?? null,
  isCertain: () => true,
  isTooLate: () => false,
  name: String,
};

/**
 * Checks a history of `get`, `put`, `cas` and `delete` on keys that were missing before it. Returns
 * null if it is linearizable, and otherwise the problem with the operations on the affected key.
 */
export function checkRegisters(history: readonly Operation<KvRequest>[]): string | null {
  const { result, partition, stuck } = checkLinearizable(history, REGISTER, {
    stepsMax: STEPS_MAX,
  });
  if (result === 'linearizable') return null;
  const lines = history
    .filter(({ ask }) => ask.key === partition)
    .map((operation) => {
      const { calledAt, returnedAt, client, ask, answer } = operation;
      const mark = operation === stuck ? '!' : ' ';
      return `${mark} ${calledAt}-${returnedAt ?? ''} client ${client}: ${formatRequest(ask)} ${JSON.stringify(answer)}`;
    });
  const verdict = result === 'violated' ? 'is not linearizable' : 'is too complex to check';
  return [`the history of ${partition} ${verdict}:`, ...lines].join('\n');
}
