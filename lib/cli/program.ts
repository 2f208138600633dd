/**
 * The commands that have their own script in package.json. The others run through the `raftmq`
 * script.
 */
const SCRIPTS: readonly string[] = ['node', 'client', 'events', 'watch', 'shell'];

/** Returns how the user invokes raftmq: through npm in a checkout, through npx, or directly. */
export function programName(): string {
  const { npm_lifecycle_event: script, npm_package_name: project } = process.env;
  if (script === undefined) return 'raftmq';
  // npx sets the lifecycle event to "npx", even inside a checkout.
  return script === 'npx' || project !== 'raftmq' ? 'npx raftmq' : 'npm run -s raftmq --';
}

export function formatInvocation(name: string, argv: readonly string[] = []): string {
  const quoted = argv.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word}'`));
  const prefix = programName();
  if (!prefix.startsWith('npm ')) return [prefix, name, ...quoted].join(' ');
  const invocation = SCRIPTS.includes(name) ? `npm run ${name}` : `npm run -s raftmq ${name}`;
  const words = quoted.length > 0 ? ['--', ...quoted] : [];
  return [name === 'start' ? 'npm start' : invocation, ...words].join(' ');
}
