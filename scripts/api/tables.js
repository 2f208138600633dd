/** Renders the pages of the reference that come from tables in the source, not from doc comments. */
import { describeSettings } from '../../dist/config/descriptions.js';
import { METRICS } from '../../dist/lib/util/metrics.js';
import { formatCommands } from './commands-page.js';
import { formatErrors } from './errors-page.js';
import { formatLogEvents } from './log-events-page.js';
import { formatPage, formatTable } from './markdown.js';
import { formatOperations } from './operations-page.js';
import { formatRoutes } from './routes-page.js';

function formatSettings() {
  return formatPage(
    'Reference: settings',
    '[Deploying a cluster](../deployment.md#settings) explains how to set these.',
    formatTable(
      ['Setting', 'Default', 'Description'],
      describeSettings().map(({ path, defaultValue, description, expected }) => [
        `\`${path}\``,
        defaultValue,
        `${description} Allowed: ${expected}.`,
      ]),
    ),
  );
}

function formatMetrics() {
  return formatPage(
    'Reference: metrics',
    'Names that end in `_total` are counters, those that end in `_duration_seconds` or `_delay_seconds` are histograms, and ' +
      'the others are gauges.',
    formatTable(
      ['Metric', 'Description'],
      Object.keys(METRICS)
        .sort()
        .map((name) => [`\`${name}\``, METRICS[name]]),
    ),
  );
}

/** Returns the text of each page, by file. */
export function renderTables() {
  return new Map([
    ['settings.md', formatSettings()],
    ['metrics.md', formatMetrics()],
    ['commands.md', formatCommands()],
    ['routes.md', formatRoutes()],
    ['log-events.md', formatLogEvents()],
    ['operations.md', formatOperations()],
    ['errors.md', formatErrors()],
  ]);
}
