/** The phrases of errors that name an option of the library, each with its equivalent for a command. */
const PHRASES: readonly (readonly [RegExp, string])[] = [
  [
    /raise keepCompleted and maxBytes/,
    'run raftmq queues QUEUE with a higher --keep-completed and --max-bytes',
  ],
  [/raise maxBytes/, 'raise the limit with raftmq queues QUEUE --max-bytes BYTES'],
  [/exceeds requestBytesMax \((\d+)\)/, 'exceeds the limit of $1 bytes'],
];

/**
 * Rewords an error for the user of a command. The errors of queues cannot be reworded at their source,
 * because they are part of the replicated state.
 */
export function toCommandTerms(message: string): string {
  return PHRASES.reduce(
    (text, [phrase, replacement]) => text.replace(phrase, replacement),
    message,
  );
}
