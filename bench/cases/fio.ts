/** etcd's usual test of a disk, on each simulated device. Its result lets an operator find the kind that matches a real disk. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { must } from '#core/base/assert.ts';
import { type BenchCase, cost } from '../case.ts';
import { compile, Device } from '../disks/device.ts';
import { PROFILES } from '../disks/profiles.ts';

/** As in docs/production.md. */
const FIO_FLAGS = ['--rw=write', '--ioengine=sync', '--fdatasync=1', '--size=22m', '--bs=2300'];

interface FioReport {
  readonly jobs: readonly { readonly sync: { readonly lat_ns: { readonly percentile?: Record<string, number> } } }[];
}

export const fioCase: BenchCase = {
  name: 'fio',
  title: "fio's sync latency on each kind of disk",
  isOptIn: true,
  needsDevices: true,
  run: ({ contender, dir, sizes }) => {
    // No server takes part, so one column suffices.
    if (contender !== 'quorate') return Promise.resolve([]);
    const device = new Device(compile('slow-device', dir), join(dir, 'disk'), 2);
    try {
      const measurements = Object.entries(PROFILES).map(([name, profile]) => {
        device.imitate(profile);
        return cost(`${name}: sync p99`, syncP99Ms(join(device.dir, name), sizes.disks.seconds), 'ms');
      });
      return Promise.resolve(measurements);
    } finally {
      device.close();
    }
  },
};

function syncP99Ms(file: string, seconds: number): number {
  const flags = ['--name=wal', `--filename=${file}`, `--runtime=${Math.ceil(seconds)}`, '--output-format=json'];
  const { jobs } = JSON.parse(execFileSync('fio', [...flags, ...FIO_FLAGS], { encoding: 'utf8' })) as FioReport;
  return must(jobs[0]?.sync.lat_ns.percentile?.['99.000000'], "the p99 in fio's report") / 1e6;
}
