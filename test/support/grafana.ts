import { readFileSync } from 'node:fs';

interface Dashboard {
  readonly panels: readonly {
    readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
  }[];
}

export interface DashboardQuery {
  /** With the variables replaced, as Grafana sends it. */
  readonly expression: string;
  /** The labels that its legend shows. */
  readonly labels: readonly string[];
}

/** The queries of the shipped Grafana dashboard, for all members of the job. */
export function dashboardQueries(job: string): DashboardQuery[] {
  const text = readFileSync(new URL('../../deploy/grafana/quorate.json', import.meta.url), 'utf8');
  return (JSON.parse(text) as Dashboard).panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr, legendFormat }) => ({
      expression: expr.replaceAll('$job', job).replaceAll('$instance', '.+').replaceAll('$__rate_interval', '1m'),
      labels: Array.from(legendFormat.matchAll(/\{\{(\w+)\}\}/g), ([, label = '']) => label),
    }));
}
