/** Every query of the Grafana dashboard returns data from a real Prometheus that scrapes a member. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { dashboardQueries, type DashboardQuery } from '../../support/grafana.ts';
import { http } from '../../support/http.ts';
import { lacks, optional, program } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { BackupDestination } from '../backup/backup-destination.ts';

const JOB = 'quorate-etcd';
const ends: (() => Promise<unknown>)[] = [];

afterAll(async () => {
  for (const end of ends.reverse()) await end();
});

/** Resolves to its URL. */
async function startPrometheus(dir: string, target: string): Promise<string> {
  const config = join(dir, 'prometheus.json');
  const scrapes = [{ job_name: JOB, scrape_interval: '1s', static_configs: [{ targets: [target] }] }];
  await writeFile(config, JSON.stringify({ scrape_configs: scrapes }));
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [
    `--config.file=${config}`,
    `--storage.tsdb.path=${join(dir, 'tsdb')}`,
    `--web.listen-address=${address}`,
  ];
  const child = spawn('prometheus', flags, { stdio: 'ignore' });
  const exited = once(child, 'exit');
  ends.push(() => (child.kill('SIGKILL'), exited));
  return `http://${address}`;
}

async function hasData(url: string, { expression, labels }: DashboardQuery): Promise<boolean> {
  const { body } = await http(`${url}/api/v1/query?query=${encodeURIComponent(expression)}`);
  const { data } = JSON.parse(body) as { data?: { result: { metric: object; value: [number, string] }[] } };
  const isShown = ({ metric, value }: NonNullable<typeof data>['result'][number]): boolean =>
    Number.isFinite(Number(value[1])) && labels.every((label) => label in metric);
  return data !== undefined && data.result.length > 0 && data.result.every(isShown);
}

test.skipIf(lacks(optional(program('prometheus'))))(
  'every query of the dashboard returns numbers, with the labels of its legend',
  { timeout: 180_000 },
  async () => {
    const destination = await BackupDestination.make();
    ends.push(() => destination.remove());
    const server = await startQuorate({ flags: [`--backup-to=${destination.url}`, '--tenant-quota=/app/=1MiB'] });
    ends.push(() => server.stop());
    const client = new RawClient(server.endpoint);
    await client.put({ key: '/app/config/a', value: 'v' });
    client.close();
    await http(`${server.clientUrl}/metrics?self-check=true`);
    const url = await startPrometheus(destination.dir, server.endpoint);
    const queries = [...dashboardQueries(JOB), { expression: 'quorate_no_such_metric', labels: [] }];
    const withoutData = async (): Promise<string[]> => {
      const found = await Promise.all(queries.map((query) => hasData(url, query)));
      return queries.filter((_, at) => found[at] !== true).map(({ expression }) => expression);
    };
    await expect.poll(withoutData, { timeout: 90_000, interval: 1000 }).toEqual(['quorate_no_such_metric']);
  },
);
