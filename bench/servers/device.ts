/** The block device below a directory, and the kernel's counters of the writes to it. */
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';

const SECTOR_BYTES = 512;

export interface WriteCounters {
  readonly requests: number;
  readonly bytes: number;
}

/** `major:minor` of the disk that holds `dir`; undefined on a file system without one, such as tmpfs or overlayfs. */
export function deviceOf(dir: string): string | undefined {
  const link = join('/sys/dev/block', deviceNumbers(statSync(dir).dev));
  if (!existsSync(link)) return undefined;
  const path = realpathSync(link);
  // A control group limits whole disks only.
  const disk = existsSync(join(path, 'partition')) ? dirname(path) : path;
  return readFileSync(join(disk, 'dev'), 'latin1').trim();
}

/** Splits Linux's dev_t into `major:minor`. */
export function deviceNumbers(dev: number): string {
  return `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xf_ff00)}`;
}

/** All writes that the device has completed, for any process. */
export function deviceWrites(device: string, diskstats = readFileSync('/proc/diskstats', 'latin1')): WriteCounters {
  for (const line of diskstats.split('\n')) {
    const fields = line.trim().split(/\s+/);
    if (`${fields[0]}:${fields[1]}` === device)
      return { requests: Number(fields[7]), bytes: Number(fields[9]) * SECTOR_BYTES };
  }
  throw new Error(`/proc/diskstats has no device ${device}`);
}

/** From `io.stat` of cgroup v2. */
export function writesOfIoStat(device: string, ioStat: string): WriteCounters {
  const field = (name: string): number =>
    Number(new RegExp(`^${device} .*\\b${name}=(\\d+)`, 'm').exec(ioStat)?.[1] ?? 0);
  return { requests: field('wios'), bytes: field('wbytes') };
}

/** From `blkio.throttle.io_serviced` and `blkio.throttle.io_service_bytes` of cgroup v1. */
export function writesOfBlkio(device: string, serviced: string, serviceBytes: string): WriteCounters {
  const writes = (text: string): number => Number(new RegExp(`^${device} Write (\\d+)$`, 'm').exec(text)?.[1] ?? 0);
  return { requests: writes(serviced), bytes: writes(serviceBytes) };
}
