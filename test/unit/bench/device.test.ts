import { expect, test } from 'vitest';
import { filesOf } from '../../../bench/servers/control-group.ts';
import { deviceNumbers, deviceWrites, writesOfBlkio, writesOfIoStat } from '../../../bench/servers/device.ts';

test('a dev_t is split into major and minor', () => {
  expect([0xfe00, 0x1_0301, 0x10_0803].map(deviceNumbers)).toEqual(['254:0', '259:1', '8:259']);
});

test('/proc/diskstats gives completed writes and their bytes', () => {
  const diskstats = '   7       0 loop0 0 0 0 0 0 0 0 0 0 0 0\n 254       0 vda 1 2 3 4 50 6 70 8 0 9 10\n';
  expect(deviceWrites('254:0', diskstats)).toEqual({ requests: 50, bytes: 70 * 512 });
  expect(() => deviceWrites('8:0', diskstats)).toThrow('no device 8:0');
});

test('cgroup I/O counters are read for the given device, and are 0 before its first write', () => {
  const ioStat = '18:0 rbytes=1 wbytes=2 rios=3 wios=4\n8:0 rbytes=5 wbytes=6000 rios=7 wios=8 dbytes=0 dios=0\n';
  expect(writesOfIoStat('8:0', ioStat)).toEqual({ requests: 8, bytes: 6000 });
  expect(writesOfIoStat('9:0', ioStat)).toEqual({ requests: 0, bytes: 0 });
  const serviced = '18:0 Write 1\n8:0 Read 2\n8:0 Write 3\nTotal 6\n';
  expect(writesOfBlkio('8:0', serviced, '8:0 Write 4096\n')).toEqual({ requests: 3, bytes: 4096 });
  expect(writesOfBlkio('8:0', 'Total 0\n', 'Total 0\n')).toEqual({ requests: 0, bytes: 0 });
});

test('a disk limit sets every rate, so that it replaces the previous limit', () => {
  const limit = { device: '8:0', writeIops: 3000, writeBytesPerSecond: 125e6 };
  expect(filesOf(limit, true)).toEqual([['io.max', '8:0 wiops=3000 wbps=125000000 riops=1000000000']]);
  expect(filesOf(limit, false)).toEqual([
    ['blkio.throttle.write_iops_device', '8:0 3000'],
    ['blkio.throttle.write_bps_device', '8:0 125000000'],
    ['blkio.throttle.read_iops_device', '8:0 1000000000'],
  ]);
});
