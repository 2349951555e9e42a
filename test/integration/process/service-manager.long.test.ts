/** A unit with Type=notify: systemd waits until the server reports that it is ready. */
import { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { lacks, need, optional } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';

const lacksAddOn = lacks(optional(need('Linux on x64', () => process.platform === 'linux' && process.arch === 'x64')));
const { DgramSocketWrap } = lacksAddOn ? {} : createRequire(import.meta.url)('node-unix-socket-linux-x64-gnu');

const dir = tempDir('notify-', afterAll);
let manager: InstanceType<typeof DgramSocketWrap>;
let server: ServerProcess | undefined;
const notifications: string[] = [];

beforeAll(() => {
  const events = new EventEmitter();
  events.emit = events.emit.bind(events);
  events.on('_data', (message: Buffer) => notifications.push(message.toString()));
  manager = new DgramSocketWrap(events);
  manager.init(manager);
  manager.startRecv();
  manager.bind(join(dir, 'notify'));
});
afterAll(() => {
  manager.close();
});
afterEach(async () => {
  await server?.stop();
  notifications.length = 0;
});

async function start(address: string): Promise<ServerProcess> {
  server = await ServerProcess.start(quorateCommand(), { env: { NOTIFY_SOCKET: address } });
  return server;
}

test.skipIf(lacksAddOn)('systemd receives READY=1 at each start', async () => {
  const running = await start(join(dir, 'notify'));
  await expect.poll(() => notifications).toEqual(['READY=1']);
  await running.kill();
  await running.restart();
  await expect.poll(() => notifications).toEqual(['READY=1', 'READY=1']);
});

test.skipIf(lacksAddOn)('NOTIFY_SOCKET may be a path relative to the working directory', async () => {
  await start(relative(process.cwd(), join(dir, 'notify')));
  await expect.poll(() => notifications).toEqual(['READY=1']);
});

test.skipIf(lacksAddOn).each(['/nowhere/notify', '@quorate-nobody'])(
  'a server that cannot reach the notify socket %s logs that and keeps running',
  async (address) => {
    const running = await start(address);
    await expect.poll(() => running.logTail()).toContain('cannot tell the service manager');
    expect(running.running).toBe(true);
  },
);

test.skipIf(lacksAddOn)(
  'a member that was removed while it was down notifies systemd at its next start, and then exits with code 0',
  { timeout: 120_000 },
  async () => {
    const command = quorateCommand();
    const quorate = {
      ...command,
      file: 'env',
      args: [`NOTIFY_SOCKET=${join(dir, 'notify')}`, command.file, ...command.args],
    };
    const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--strict-reconfig-check=false'], {
      quorate,
    });
    onTestFinished(() => cluster.stop());
    await expect.poll(() => notifications).toHaveLength(3);
    const [removed] = (await cluster.followers()) as [ClusterMember];
    await removed.server.kill();
    await (await cluster.leader()).client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: removed.id });
    await expect(removed.server.restart()).rejects.toThrow('permanently removed');
    expect(await removed.server.exited()).toBe(0);
    await expect.poll(() => notifications).toHaveLength(4);
  },
);
