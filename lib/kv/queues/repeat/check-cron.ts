import type { Command } from '../../../protocol/client/command.ts';
import { type ErrorReply, errorReply } from '../../../protocol/client/request.ts';
import { findCronProblem } from '../../../util/cron.ts';

/**
 * Rejects a repeating job whose expression or time zone this node does not understand. This runs before
 * a write is proposed and is not part of parsing, because nodes can have different time zone data.
 */
export function checkCron(command: Command): ErrorReply | null {
  if (command.op !== 'txn' && command.op !== 'queue.publish') return null;
  const steps =
    command.op === 'txn' ? [...(command.then ?? []), ...(command.else ?? [])] : [command];
  for (const step of steps) {
    if (step.op !== 'queue.publish' || step.repeat === null || !('cron' in step.repeat)) continue;
    const problem = findCronProblem(step.repeat.cron, step.repeat.timeZone);
    if (problem !== null) return errorReply('BAD_REQUEST', `queue.publish: repeat: ${problem}`);
  }
  return null;
}
