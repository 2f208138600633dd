import { describeSettings } from '../../../config/descriptions.ts';

/** `raftmq help settings`: lists the settings with their defaults and limits. */
export function run(): void {
  const blocks = describeSettings().map(({ path, defaultValue, description, expected }) => {
    return `${path} = ${defaultValue}\n    ${description}\n    Allowed: ${expected}.\n`;
  });
  process.stdout.write(`All settings and their defaults.

A flag (--raft.heartbeat 40) overrides the environment (RAFTMQ_raft__heartbeat=40), which overrides
the --config file, which overrides the default.

${blocks.join('\n')}`);
}
