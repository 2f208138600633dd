/// <reference path="../../../types/prom-client.d.ts" />
import type { ServerResponse } from 'node:http';
// Only the registry is loaded, because importing all of prom-client adds about 100 ms to startup.
import Registry from 'prom-client/lib/registry.js';
import type { HealthReport } from '../../protocol/health.ts';
import { Histogram, type LabeledValue, METRICS, type MetricValues } from '../../util/metrics.ts';
import { type Routes, send, sendJson } from './server.ts';

/** The result of one liveness or readiness check. */
export type HealthCheck = {
  /** A single word, as used in `?exclude=NAME`. */
  readonly name: string;
  /** Why the check failed, without a final period, or null if it passed. */
  readonly failure: string | null;
};

/**
 * The data behind the admin routes. The methods are called for every request, so they must be
 * cheap.
 */
export type AdminSources = {
  /** Returns the fields of the `status` reply. */
  status(): Record<string, unknown>;
  /** Returns true while the node has a working leader and accepts requests. */
  healthy(): boolean;
  metrics(): Promise<MetricValues>;
  /** Runs the liveness checks, which show whether the process is working at all. */
  live(): readonly HealthCheck[];
  /** Runs the readiness checks, which show whether the node can serve requests. */
  ready(): readonly HealthCheck[];
};

/**
 * Creates the health, status and metrics routes. They are unauthenticated and expose no secrets.
 *
 * `/livez` and `/readyz` follow the Kubernetes convention: they return 200, or 503 with the
 * reasons. `?verbose` also lists the checks on success, and `?exclude=NAME` skips a check.
 */
export function adminRoutes(sources: AdminSources): Routes {
  return {
    '/health': (_, response) => {
      const { node, role, term, leader, health } = sources.status();
      const healthy = sources.healthy();
      const problems = (health as HealthReport | undefined)?.problems.filter(
        (it) => it.node === node,
      );
      sendJson(response, healthy ? 200 : 503, { healthy, node, role, term, leader, problems });
    },
    '/status': (_, response) => sendJson(response, 200, sources.status()),
    '/metrics': (_, response) => {
      sources
        .metrics()
        .then(formatMetrics)
        .then(
          (text) => send(response, 200, Registry.PROMETHEUS_CONTENT_TYPE, text),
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

/** Formats metrics in the Prometheus text format. */
export function formatMetrics(metrics: MetricValues): Promise<string> {
  const registry = new Registry();
  for (const [name, samples] of Object.entries(metrics)) {
    const series: readonly LabeledValue[] = Array.isArray(samples) ? samples : [[{}, samples]];
    const values = series.flatMap(([labels, value]) =>
      value instanceof Histogram ? value.samples(name, labels) : [{ labels, value }],
    );
    const type = inferMetricType(name);
    const metric = { name, type, help: METRICS[name as keyof MetricValues], values };
    const collected = { ...metric, get: async () => metric };
    registry.registerMetric(collected as unknown as Parameters<typeof registry.registerMetric>[0]);
  }
  return registry.metrics();
}

function inferMetricType(name: string): 'counter' | 'histogram' | 'gauge' {
  if (name.endsWith('_total')) return 'counter';
  return /_(?:duration|delay)_seconds$/.test(name) ? 'histogram' : 'gauge';
}
