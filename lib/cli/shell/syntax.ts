import { JOB_STATES, type JobState } from '../../protocol/client/queue-fields.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { Undecodable } from '../../util/decode.ts';
import { ConfigError } from '../../util/errors.ts';
import {
  type CommandSyntax,
  LINE_COMMANDS,
  type ParsedLine,
  parseLine,
  readParameters,
} from '../request-parser.ts';
import { parseValue, rejectOptionOrComment, Tokenizer } from '../tokenizer.ts';
import { parseTypedValue } from '../typed-input.ts';

/** The number of jobs or groups that the shell lists. `raftmq queues` lists all of them. */
export const LISTED_JOBS_MAX = 100;

/** A command that calls the client library, because it is more than one request. */
export type LibraryCall = { readonly kind: 'Call' } & (
  | { readonly name: 'publish'; readonly values: readonly [queue: string, value: unknown] }
  | { readonly name: 'queues'; readonly values: readonly [queue?: string, state?: JobState] }
  | { readonly name: 'groups'; readonly values: readonly [queue: string, group?: string] }
  | { readonly name: 'lock' | 'unlock'; readonly values: readonly [lock: string] }
);

type LibraryCommand = Omit<CommandSyntax, 'parameters'> & {
  readonly name: LibraryCall['name'];
  readonly parameters: readonly ReturnType<typeof required>[];
};

type ParameterName = 'QUEUE' | 'VALUE' | 'STATE' | 'GROUP' | 'NAME';

const required = (name: ParameterName) => ({ name, optional: false });
const optional = (name: ParameterName) => ({ name, optional: true });

const LIBRARY_COMMANDS: readonly LibraryCommand[] = [
  {
    name: 'publish',
    parameters: [required('QUEUE'), required('VALUE')],
    help: 'add a job to QUEUE, and print its ID',
  },
  {
    name: 'queues',
    parameters: [optional('QUEUE'), optional('STATE')],
    help: `list the queues, show QUEUE, or list its first ${LISTED_JOBS_MAX} jobs in STATE, such as ready or dead`,
  },
  {
    name: 'groups',
    parameters: [required('QUEUE'), optional('GROUP')],
    help: `list the first ${LISTED_JOBS_MAX} groups of QUEUE, or show why GROUP waits, and its first jobs`,
  },
  {
    name: 'lock',
    parameters: [required('NAME')],
    help: 'wait for the lock NAME, and hold it until unlock or the end of the shell',
  },
  {
    name: 'unlock',
    parameters: [required('NAME')],
    help: 'release a lock that this shell holds',
  },
];

/** All commands of the shell that act on the cluster. */
export const SHELL_COMMANDS: readonly CommandSyntax[] = [...LINE_COMMANDS, ...LIBRARY_COMMANDS];

/** Parses one line of the shell. Invalid input is returned, not thrown. */
export function parseShellLine(
  line: string | Undecodable,
  isTyped: boolean,
): ParsedLine | LibraryCall {
  const command = findLibraryCommand(line);
  if (command === undefined) return parseLine(line, isTyped, SHELL_COMMANDS);
  const words = new Tokenizer(line as string);
  words.next();
  try {
    const values = readParameters(command, words, ({ name }) => {
      const word = name === 'VALUE' ? words.rest() : words.next();
      if (word === null) return undefined;
      rejectOptionOrComment(word);
      const { text } = word;
      if (name === 'VALUE') return isTyped ? parseTypedValue(word) : parseValue(text);
      // The library validates the names of queues and locks.
      if (name !== 'STATE' || JOB_STATES.some((state) => state === text)) return text;
      return throwConfigError(
        `STATE must be one of ${JOB_STATES.join(', ')}, found ${JSON.stringify(text)}`,
      );
    });
    return { kind: 'Call', name: command.name, values } as LibraryCall;
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    return { kind: 'Invalid', message: reason.message };
  }
}

/** Returns the library command with which a line starts, even if its arguments are invalid. */
export function findLibraryCommand(line: string | Undecodable): LibraryCommand | undefined {
  const firstWord = typeof line === 'string' ? /\S+/.exec(line)?.[0].toLowerCase() : undefined;
  return LIBRARY_COMMANDS.find(({ name }) => name === firstWord);
}
