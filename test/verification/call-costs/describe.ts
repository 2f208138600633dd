import { AT_RUN_TIME, type Call, type Program, sizeOf, TICKS_PER_ROUND_TRIP } from './program.ts';

const KINDS_SHOWN = 8;

/** Names a call without its keys and values, as in `get{withTtl}` or `cas(object)`. */
export function describeCall({ method, operation, options }: Call): string {
  const names = Object.entries(options).map(([name, value]) => {
    const isShown =
      value === false || name === 'read' || (name === 'lease' && value !== AT_RUN_TIME);
    return isShown ? `${name}=${value}` : name;
  });
  const suffix = names.length === 0 ? '' : `{${names.join(',')}}`;
  if (operation.op !== 'cas') return method + suffix;
  const { expect } = operation;
  return `cas(${'value' in expect ? typeof expect.value : Object.keys(expect)})${suffix}`;
}

export function describeProgram({ calls, stored, loss, hasSession }: Program): string {
  const counts = new Map<string, number>();
  for (const kind of calls.map(describeCall)) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  const kinds = [...counts].sort((a, b) => b[1] - a[1]).map(([kind, n]) => `${n} ${kind}`);
  if (kinds.length > KINDS_SHOWN) kinds.splice(KINDS_SHOWN, Infinity, 'others');
  const operations = calls.map(({ operation }) => operation);
  const keys = new Set(operations.flatMap((it) => ('key' in it ? it.key : [])));
  const values = [...stored.values(), ...operations.map((it) => 'value' in it && it.value)];
  const ticks = (calls.at(-1)?.tick ?? 0) - (calls[0]?.tick ?? 0);
  return [
    kinds.join(', '),
    `made within ${ticks / TICKS_PER_ROUND_TRIP} round trips`,
    `single keys: ${keys.size}`,
    `values of up to ${Math.max(0, ...values.map(sizeOf))} bytes`,
    ...(loss ? [`replies lost for ${loss.ticks / TICKS_PER_ROUND_TRIP} round trips`] : []),
    ...(hasSession ? [] : ['no session yet']),
  ].join('; ');
}
