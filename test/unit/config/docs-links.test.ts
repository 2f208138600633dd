import { existsSync, readdirSync, readFileSync } from 'node:fs';
import test from 'ava';

/**
 * The links in the messages, help, alerts and manifests of all releases, each with the text that
 * its reader is looking for. Those releases are still in use, so never remove a row.
 */
const RELEASED_LINKS: Readonly<Record<string, string>> = {
  'docs/backup.md': 'raftmq restore',
  'docs/commands.md': '$timestamp',
  'docs/deploying-state-machines.md#states-that-differ': 'digest',
  'docs/disk-space.md': 'NO_SPACE',
  'docs/embedding-operations.md#states-that-differ': '.md#states-that-differ)',
  'docs/http-gateway.md': '/readyz',
  'docs/keys.md': 'security.md#close-an-open-cluster',
  'docs/kubernetes.md': 'raftmq remove',
  'docs/locks.md': '| Exit code |',
  'docs/membership.md#two-clusters-with-one-name': 'peer.former',
  'docs/protocol.md': '| `queue.take`',
  'docs/queue-recipes.md#progress': 'job.progress',
  'docs/queue-recipes.md#rate-limit': 'rateLimit',
  'docs/queue-recipes.md#waiting-for-the-result-of-a-job': 'queue.result',
  'docs/security.md': '## Close an open cluster',
};

/** The sections of releases 0.7.0 and 0.8.0. A moved section leaves its heading or an anchor behind, with a link. */
const RELEASED_ANCHORS: Readonly<Record<string, string>> = {
  'docs/channels.md': `
    guarantees a-channel-per-user sending without-the-library subscribing causes-of-gaps`,
  'docs/embedded-nodes.md': `
    options growing-and-shrinking replacing-every-host stopping stopping-every-replica failures
    logging a-busy-application tools restarts`,
  'docs/library.md': `
    methods errors deadlines-and-warnings updating-a-key reading-many-keys deleting-many-keys
    ttls-and-leases watching callbacks mirroring-keys-locally values raw-requests forwarded-ports
    another-cluster-at-the-same-addresses entry-points-and-compatibility order-of-calls
    which-node-a-client-uses`,
  'docs/locks.md': `
    guarantees-and-fencing states cost running-a-command-under-a-lock locks-in-other-languages
    skipping-work-that-is-already-running electing-a-leader`,
  'docs/queue-failures.md': `
    dead-letters interruptions lost-workers crashes when-space-runs-out writes-of-a-handler`,
  'docs/queue-limits.md': `
    ratelimit maxrunning workers finding-out-why-jobs-wait`,
  'docs/queue-recipes.md': `
    a-worker-with-bullmqs-defaults one-repeating-job-per-customer listing-schedules
    running-a-schedule-now rate-limit waiting-for-the-result-of-a-job progress saving-progress
    coming-from-bullmq adding-jobs job-schedulers workers inspecting-and-changing-jobs
    coming-from-pg-boss tracing-with-opentelemetry features-that-need-no-recipe
    limits-results-and-progress`,
  'docs/queue-results.md': `
    wait-for-a-result report-progress see-what-has-run limit-the-history history-never-costs-work`,
  'docs/queue-schedules.md': `
    repeating-jobs changing-or-ending-a-schedule failed-runs schedules delays-and-clocks`,
  'docs/queues.md': `
    publishing keys repeating-jobs delays-and-clocks schedules workers interruptions crashes
    prefetching failures settling-jobs-yourself acknowledging-with-a-result when-space-runs-out
    retries-and-dead-letters limits-and-costs when-to-choose-something-else shutting-down
    inspecting-and-changing-a-queue publishing-in-a-transaction writing-handlers fields-of-a-job
    moved-sections`,
};

const SHIPPED_FOLDERS = ['config', 'lib', 'streams', 'monitoring', 'deploy', 'examples'];

/** Returns the page or section that a link leads to, or an empty string if there is none. */
function follow(link: string): string {
  const [page = '', anchor] = link.split('#');
  const text = existsSync(page) ? readFileSync(page, 'utf8') : '';
  if (anchor === undefined) return text;
  const isTarget = (section: string): boolean =>
    toAnchor(section) === anchor || section.includes(`<a id="${anchor}">`);
  return text.split(/^#+ /m).find(isTarget) ?? '';
}

function toAnchor(section: string): string {
  const [heading = ''] = section.toLowerCase().split('\n');
  return heading.replace(/[^\w -]/g, '').replaceAll(' ', '-');
}

function listFiles(folder: string, pattern: RegExp): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(name))
    .map((name) => `${folder}/${name}`);
}

test('each link in a released message or alert still leads to its subject', (t) => {
  for (const [link, subject] of Object.entries(RELEASED_LINKS)) {
    t.true(follow(link).includes(subject), `${link} must exist and contain ${subject}`);
  }
});

test('each released section of the pages for applications keeps its anchor', (t) => {
  const links = Object.entries(RELEASED_ANCHORS).flatMap(([page, anchors]) =>
    (anchors.match(/\S+/g) ?? []).map((anchor) => `${page}#${anchor}`),
  );
  t.deepEqual(
    links.filter((link) => follow(link) === ''),
    [],
  );
});

test('architecture.md keeps the anchors of the sections that have moved to other pages', (t) => {
  const page = readFileSync('docs/internals/architecture.md', 'utf8');
  const anchors = `elections reads reads-by-lease membership-changes quorums-during-a-change snapshots
    the-order-of-a-clients-calls locks the-choice-of-a-node slow-and-dead-connections watches work-queues
    channels the-socketio-adapter the-http-gateway the-process-of-an-embedded-node embedded-machines
    the-threaded-runtime the-flight-recorder design-decisions extending-raftmq adding-an-operation`;
  t.deepEqual(
    anchors.split(/\s+/).filter((anchor) => !page.includes(`<a id="${anchor}">`)),
    [],
  );
});

test('the source, alerts and manifests name only pages and headings that exist', (t) => {
  const links = SHIPPED_FOLDERS.flatMap((folder) =>
    listFiles(folder, /\.(?:ts|mjs|py|yaml|json|service)$/),
  ).flatMap((file) => readFileSync(file, 'utf8').match(/docs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? []);
  t.true(links.length > 20, 'the links are found');
  t.deepEqual(
    [...new Set(links)].filter((link) => follow(link) === ''),
    [],
  );
});

test('the index links to every page, except those that only keep a released link working', (t) => {
  const index = readFileSync('docs/README.md', 'utf8');
  const unlisted = listFiles('docs', /\.md$/).filter(
    (page) => !index.includes(`](${page.slice('docs/'.length)})`),
  );
  t.deepEqual(unlisted.sort(), ['docs/README.md', 'docs/embedding-operations.md', 'docs/keys.md']);
});
