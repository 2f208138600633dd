/**
 * The same step is a flag for an operator and an option for an application. A message therefore holds
 * such steps as data, and is put into words once its reader is known.
 */
export type Remedy =
  | { readonly action: 'join' | 'joinThroughMember' | 'rejoin' | 'setData' }
  | { readonly action: 'setCluster'; readonly name: string }
  | { readonly action: 'removeMember'; readonly id: number | 'ID' }
  | { readonly action: 'name'; readonly option: 'join' | 'autoJoin' };

export type Advice = readonly (string | Remedy)[];

export type Reader = 'operator' | 'application';

export const JOIN: Remedy = { action: 'join' };
export const JOIN_THROUGH_MEMBER: Remedy = { action: 'joinThroughMember' };
export const REJOIN: Remedy = { action: 'rejoin' };
export const SET_DATA: Remedy = { action: 'setData' };
export const setCluster = (name: string): Remedy => ({ action: 'setCluster', name });
export const removeMember = (id: number | 'ID'): Remedy => ({ action: 'removeMember', id });
export const optionName = (option: 'join' | 'autoJoin'): Remedy => ({ action: 'name', option });

/** A template tag that keeps the remedies of a message apart from its text. */
export function advice(
  texts: TemplateStringsArray,
  ...values: readonly (string | number | Remedy | Advice)[]
): Advice {
  return texts.flatMap((text, i) => {
    const value = values[i] ?? '';
    return [text].concat((typeof value === 'number' ? `${value}` : value) as string);
  });
}

export function formatAdvice(parts: Advice, reader: Reader): string {
  const column = reader === 'operator' ? 0 : 1;
  return parts.map((part) => (typeof part === 'string' ? part : word(part)[column])).join('');
}

const JOIN_OPTIONS = 'autoJoin (or the options listen and join)';

function word(remedy: Remedy): readonly [operator: string, application: string] {
  switch (remedy.action) {
    case 'join':
      return ['--join', JOIN_OPTIONS];
    case 'joinThroughMember':
      return ['--join with the client endpoint of a member', JOIN_OPTIONS];
    case 'rejoin':
      return [
        '--join and the client endpoint of a member',
        `an empty data directory and ${JOIN_OPTIONS}`,
      ];
    case 'setData':
      return ['set --data', 'set the option data'];
    case 'setCluster':
      return [`pass --cluster ${remedy.name}`, `pass settings: { cluster: '${remedy.name}' }`];
    case 'removeMember':
      return [
        `raftmq remove ${remedy.id}`,
        `client.removeMember(${remedy.id}) on another node, or raftmq remove ${remedy.id} with its client port in --endpoints`,
      ];
    case 'name':
      return [remedy.option === 'join' ? '--join' : '--auto-join', remedy.option];
  }
}

const ADVICE = Symbol('advice');

/** Creates an error whose message addresses an operator, and attaches the advice to it. */
export function createAdvisedError<E extends Error>(
  create: (message: string) => E,
  parts: Advice,
): E {
  return Object.defineProperty(create(formatAdvice(parts, 'operator')), ADVICE, { value: parts });
}

/** Throws an error with its advice worded for an application. The error keeps its class and stack. */
export function throwToApplication(error: unknown): never {
  if (!(error instanceof Error && ADVICE in error)) throw error;
  const message = formatAdvice(error[ADVICE] as Advice, 'application');
  const stack = error.stack?.replace(error.message, () => message);
  throw Object.assign(error, { message, stack }, 'problems' in error && { problems: [message] });
}
