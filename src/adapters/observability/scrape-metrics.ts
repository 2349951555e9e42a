/** Counts scrapes of the metrics, under the names that Prometheus' own handler uses. */
import type { MetricRegistry } from './metric-registry.ts';

/** The status codes that Prometheus' handler exposes from the start. */
const CODES = ['200', '500', '503'];

/** Registers the counters, and returns a function that serves and counts one scrape. */
export function scrapes(registry: MetricRegistry): () => string {
  const inFlight = registry.gauge('promhttp_metric_handler_requests_in_flight', 'Scrapes being answered now.');
  const requests = registry.counters('promhttp_metric_handler_requests_total', 'Scrapes by status code.', ['code']);
  for (const code of CODES) requests.with(code);
  return () => {
    inFlight.add(1);
    try {
      return registry.expose();
    } finally {
      inFlight.add(-1);
      requests.with('200').inc();
    }
  };
}
