import type { ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import type { Registry as PrometheusRegistry } from 'prom-client';
import { Histogram, type LabeledValue, METRICS, type MetricValues } from '../../util/metrics.ts';
import { type Routes, send, sendJson } from './server.ts';

/** One thing that has to be well. */
export type HealthCheck = {
  /** A word. */
  readonly name: string;
  /** Why it is not, in a sentence without its full stop; null if it is. */
  readonly failure: string | null;
};

/** What tools are shown. Asked anew for every request, so it must cost little. */
export type AdminSources = {
  /** The members of the `status` reply. */
  status(): Record<string, unknown>;
  /** True while the node knows a leader and takes requests. */
  healthy(): boolean;
  metrics(): Promise<MetricValues>;
  /** Whether the process does its work at all: nobody asks this of one that does not answer. */
  live(): readonly HealthCheck[];
  /** Whether requests can be served now. */
  ready(): readonly HealthCheck[];
};

/**
 * For tools, open to whoever reaches the port, and without secrets. `/livez` and `/readyz` are as Kubernetes has them
 * and load balancers take them: 200 or 503, and in words why not. `?verbose` lists what is well, too; `?exclude=NAME`
 * leaves a check out.
 */
export function adminRoutes(sources: AdminSources): Routes {
  return {
    '/health': (_, response) => {
      const { node, role, term, leader } = sources.status();
      const healthy = sources.healthy();
      sendJson(response, healthy ? 200 : 503, { healthy, node, role, term, leader });
    },
    '/status': (_, response) => sendJson(response, 200, sources.status()),
    '/metrics': (_, response) => {
      sources
        .metrics()
        .then(formatMetrics)
        .then(
          (text) => send(response, 200, METRICS_TYPE, text),
          (error: unknown) => sendJson(response, 500, { error: String(error) }),
        );
    },
    '/livez': ({ url }, response) => sendChecks(response, 'livez', url, sources.live()),
    '/readyz': ({ url }, response) => sendChecks(response, 'readyz', url, sources.ready()),
  };
}

function sendChecks(
  response: ServerResponse,
  name: string,
  url: string | undefined,
  allChecks: readonly HealthCheck[],
): void {
  const params = new URLSearchParams(url?.split('?')[1]);
  const checks = allChecks.filter((check) => !params.getAll('exclude').includes(check.name));
  const passed = checks.every(({ failure }) => failure === null);
  const lines = checks.map((check) =>
    check.failure === null ? `[+]${check.name} ok` : `[-]${check.name} failed: ${check.failure}`,
  );
  lines.push(`${name} check ${passed ? 'passed' : 'failed'}`, '');
  const text = passed && !params.has('verbose') ? 'ok' : lines.join('\n');
  send(response, passed ? 200 : 503, 'text/plain; charset=utf-8', text);
}

/** This part of the package alone: as a whole it holds up every start for a tenth of a second. */
const Registry: typeof PrometheusRegistry = createRequire(import.meta.url)(
  'prom-client/lib/registry.js',
);

const METRICS_TYPE = Registry.PROMETHEUS_CONTENT_TYPE;

/** In the text format of Prometheus. */
export function formatMetrics(metrics: MetricValues): Promise<string> {
  const registry = new Registry();
  for (const [name, samples] of Object.entries(metrics)) {
    const series: readonly LabeledValue[] = Array.isArray(samples) ? samples : [[{}, samples]];
    const values = series.flatMap(([labels, value]) =>
      value instanceof Histogram ? value.samples(name, labels) : [{ labels, value }],
    );
    const otherType = /_(?:duration|delay)_seconds$/.test(name) ? 'histogram' : 'gauge';
    const type = name.endsWith('_total') ? 'counter' : otherType;
    const metric = { name, type, help: METRICS[name as keyof MetricValues], values };
    const collected = { ...metric, get: async () => metric };
    registry.registerMetric(collected as unknown as Parameters<typeof registry.registerMetric>[0]);
  }
  return registry.metrics();
}
