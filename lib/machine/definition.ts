import { throwConfigError } from '../util/config-errors.ts';
import { describeValue } from '../util/describe-value.ts';

/** The deterministic environment of a command. It is the same on every node. */
export type Context = {
  /** The index of the log entry. It is unique to a command, but timers may share one. */
  readonly index: number;
  /** Log time in milliseconds. It measures durations and is not a date. */
  readonly now: number;
  /** The machine version in effect at this entry. */
  readonly version: number;
  /** Returns a number in [0, 1). It is seeded by the cluster ID and the index, and is predictable. */
  random(): number;
  /**
   * Sets or moves a replicated timer, which calls `onTimer` once after at least `ms`. It throws
   * unless `ms` is from 0 to 2^45. A `Rejection` discards the command's changes to timers.
   */
  after(key: string, ms: number): void;
  /** Cancels a timer, if it is set. */
  cancel(key: string): void;
};

/** The third argument of a query. */
export type QueryContext = Pick<Context, 'now' | 'version'>;

// biome-ignore lint/suspicious/noExplicitAny: only `any` fits every annotation and also its absence.
type Unannotated = any;

type Handlers<State, HandlerContext> = Record<
  string,
  (state: State, input: Unannotated, context: HandlerContext) => unknown
>;

/** Makes a handler that returns a promise a compile error. A result of type `any` is accepted. */
type Synchronous<Group> = {
  [Name in keyof Group]: Group[Name] extends (...args: never) => infer Result
    ? [Result] extends [never]
      ? unknown
      : unknown extends Result
        ? unknown
        : [Result] extends [PromiseLike<unknown>]
          ? 'a handler must be synchronous'
          : unknown
    : unknown;
};

type Primitive = number | string | boolean | bigint;
/** Handlers change the state in place, which a primitive does not allow. */
type InPlace<State> = unknown extends State
  ? unknown
  : [State] extends [Primitive]
    ? { initial: 'the state must be an object, such as { count: 0 }' }
    : unknown;

/** The input of a command. Its declared type is a claim that `check` exists to verify. */
type InputOf<Handler> = Handler extends (
  state: never,
  input: infer Input,
  ...rest: never
) => unknown
  ? Input
  : unknown;

/** A replicated state machine. Its functions must be synchronous and deterministic. */
export type Machine<State, Commands, Queries, OldState = State> = {
  /** Identifies the machine, and is the default name of its cluster. */
  name: string;
  /**
   * The version of the logic. It takes effect once every member runs it.
   * @default 1
   */
  version?: number;
  /** Creates the state of a new cluster, in the shape of `version`. It must be under 1 MiB. */
  initial(): State;
  /** Each command changes the state in place and returns a result, or throws a `Rejection`. */
  commands: Commands;
  /** Each query reads the state and must not change it. */
  queries?: Queries;
  /** Validates the input of a command before it is logged. It fails by throwing or returning false. */
  check?: { [Name in keyof Commands]?: (input: InputOf<Commands[Name]>) => unknown };
  /**
   * The version that introduced a command or a query. It is rejected until that version is in effect.
   * A name that is both refers to the command.
   */
  since?: { [Name in keyof Commands]?: number } & {
    [Name in keyof Queries as string extends Name ? never : Name]?: number;
  };
  /** Runs like a command when a timer that `context.after` has set is due. */
  onTimer?(state: State, key: string, context: Context): void;
  /** Converts the state to version `to` from the one before, in place or by returning it. */
  // biome-ignore lint/suspicious/noConfusingVoidType: an upgrade in place need not return anything.
  upgrade?(state: OldState, to: number): State | void;
};

/** A machine as the runtime sees it, without the types of its state and its handlers. */
export type AnyMachine = Machine<
  unknown,
  Record<string, (state: unknown, input: unknown, context: Context) => unknown>,
  Record<string, (state: unknown, input: unknown, context: QueryContext) => unknown>
>;

/**
 * Defines a replicated state machine. The types of inputs and results are inferred from it.
 *
 * @throws {ConfigError} listing every mistake in the definition.
 */
export function defineMachine<
  State,
  Commands extends Handlers<State, Context>,
  Queries extends Handlers<State, QueryContext>,
  OldState = State,
>(
  machine: Machine<State, Commands, Queries, OldState> &
    NoInfer<InPlace<State> & { commands: Synchronous<Commands>; queries?: Synchronous<Queries> }>,
): Machine<State, Commands, Queries> {
  return checkDefinition(machine) as Machine<State, Commands, Queries>;
}

/** Returns the version that introduced a command. */
export function sinceOf({ since }: AnyMachine, command: string): number {
  return (since && Object.hasOwn(since, command) && since[command]) || 1;
}

const FIELDS = 'name version initial commands queries check since onTimer upgrade'.split(' ');

/** @throws {ConfigError} listing every mistake in the definition. */
export function checkDefinition(definition: object): AnyMachine {
  if (typeof definition !== 'object' || definition === null) {
    throwConfigError(`expected a machine from defineMachine, but got ${describeValue(definition)}`);
  }
  const machine = definition as AnyMachine;
  const { name, version = 1, commands, queries, since = {}, check = {} } = machine;
  const problems = [
    !(typeof name === 'string' && /^[\w.-]{1,64}$/.test(name)) &&
      'name must have 1 to 64 letters, digits, ".", "_" or "-"',
    !(Number.isInteger(version) && version >= 1 && version < 2 ** 31) &&
      `version must be a positive integer, but it is ${describeValue(version)}`,
    (typeof commands !== 'object' || commands === null) &&
      'commands must be an object of functions',
    ...(['queries', 'check', 'since'] as const).map(
      (key) =>
        typeof (machine[key] ?? {}) !== 'object' &&
        `${key} must be an object with a property for each name`,
    ),
    ...Object.keys(machine).map(
      (key) => !FIELDS.includes(key) && `${key} is unknown; the fields are ${FIELDS.join(', ')}`,
    ),
    ...listFunctions(machine).map(([path, value]) => checkFunction(path, value)),
    ...Object.keys({ ...check }).map(
      (key) => !Object.hasOwn(commands ?? {}, key) && `check names ${key}, which is not a command`,
    ),
    ...Object.keys({ ...since }).map(
      (key) =>
        !Object.hasOwn({ ...commands, ...queries }, key) &&
        `since names ${key}, which is neither a command nor a query`,
    ),
    ...Object.entries<number | undefined>(since ?? {}).map(
      ([key, value = 1]) =>
        !(Number.isInteger(value) && value >= 1 && value <= version) &&
        `since.${key} must be an integer from 1 to the version (${version}), but it is ${describeValue(value)}`,
    ),
  ].filter((problem) => problem !== false);
  if (problems.length > 0) throwConfigError(...problems.map((text) => `machine ${name}: ${text}`));
  return machine;
}

function listFunctions(machine: AnyMachine): readonly (readonly [path: string, value: unknown])[] {
  const groups = (['commands', 'queries', 'check'] as const).flatMap((group) =>
    Object.entries(machine[group] ?? {}).map(
      ([name, value]) => [`${group}.${name}`, value] as const,
    ),
  );
  const hooks = (['onTimer', 'upgrade'] as const).filter((name) => machine[name] !== undefined);
  return [
    ['initial', machine.initial],
    ...groups,
    ...hooks.map((name) => [name, machine[name]] as const),
  ];
}

function checkFunction(path: string, value: unknown): string | false {
  if (typeof value !== 'function') return `${path} must be a function`;
  // `await` and `JSON.stringify` would call a command with one of these names.
  if (/\.(?:then|toJSON)$/.test(path))
    return `${path}: JavaScript reserves this name; choose another`;
  return (
    /Async|Generator/.test(value.constructor.name) &&
    `${path} must be an ordinary synchronous function, because every node runs it, and runs it ` +
      'again after a restart; do I/O before the command or in whileLeader'
  );
}
