/**
 * Runs a check, a benchmark or a generator of the docs by its name, and passes the flags on.
 *
 *     npm run check|benchmark|docs -- NAME [flags]
 *
 * The program replaces this process, so it receives the signals and sets the exit code itself.
 */
import '../dist/lib/util/require-node.js';

const node = (path) => `exec node ${path} "$@"`;
const ava = (kind) => `npm run -s build && exec ava 'dist/test/**/*.${kind}.js' "$@"`;

/** The shell command for each name, by npm script. */
const COMMANDS = {
  check: {
    all: node('dist/test/verification/release/main.js'),
    alone: `${ava('alone')} --concurrency 1`,
    calls: node('dist/test/verification/call-costs/main.js'),
    coverage: [
      'node scripts/compile.js --unbundled',
      'c8 env NODE_DISABLE_COMPILE_CACHE=1 npm run -s simulate -- --seeds 20 "$@"',
      'node scripts/summarize-coverage.js',
    ].join(' && '),
    'crash-states': node('dist/test/verification/crash-states/main.js'),
    fuzz: node('dist/test/verification/fuzz/main.js'),
    guest: node('dist/test/e2e/guest/main.js'),
    kubernetes: node('dist/test/e2e/kubernetes/life-cycle.js'),
    long: ava('long'),
    membership: node('dist/test/e2e/soak/presets/churn.js'),
    model: node('dist/test/verification/model-check/main.js'),
    mutants: node('dist/test/verification/mutation/main.js'),
    package: node('dist/test/e2e/package/install.js'),
    release: `node scripts/api/generate.js --check && ${node('dist/test/verification/previous-release/main.js')}`,
    safety: node('dist/test/verification/all/main.js'),
    slow: ava('slow'),
    space: node('dist/test/e2e/space-remedies/main.js'),
    steps: node('dist/test/verification/random-steps/main.js'),
  },
  benchmark: {
    bullmq: node('dist/bench/bullmq.js'),
    capacity: node('dist/bench/capacity/main.js'),
    channels: node('dist/bench/channels.js'),
    cost: node('dist/bench/cost.js'),
    defrag: node('dist/bench/defrag.js'),
    embedded: node('dist/bench/embedded.js'),
    everyday: node('dist/bench/everyday/main.js'),
    features: node('dist/bench/features/main.js'),
    fleet: node('dist/bench/fleet.js'),
    gateway: node('dist/bench/gateway.js'),
    heavy: node('dist/bench/heavy.js'),
    interruptions: node('dist/bench/interruptions/main.js'),
    machine: node('dist/bench/machine.js'),
    pauses: node('dist/bench/pauses.js'),
    'queue-features': node('dist/bench/queue-features/main.js'),
    queues: node('dist/bench/queues.js'),
    'round-trips': node('dist/bench/round-trips/main.js'),
    secret: node('dist/bench/secret.js'),
    startup: node('dist/bench/startup.js'),
    watchers: node('dist/bench/watchers.js'),
  },
  docs: {
    api: `node scripts/compile.js && ${node('scripts/api/generate.js')}`,
    bullmq: `node scripts/compile.js && ${node('dist/test/e2e/bullmq/reference.js')}`,
    'queue-screenshot': node('dist/test/e2e/dashboard/queue-screenshot.js'),
    screenshot: node('dist/test/e2e/dashboard/screenshot.js'),
  },
};

const [script, name, ...flags] = process.argv.slice(2);
const commands = COMMANDS[script];
if (Object.hasOwn(commands, name)) {
  process.execve('/bin/sh', ['sh', '-c', commands[name], name, ...flags]);
}

const usage = `Usage: npm run ${script} -- NAME [flags]\nThe names are ${Object.keys(commands).join(', ')}.`;
if (name === '--help' || name === '-h') {
  console.log(usage);
} else {
  console.error(name === undefined ? usage : `Unknown name "${name}".\n${usage}`);
  process.exitCode = 2;
}
