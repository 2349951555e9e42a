/** The previous release and this version take turns at one backup, as in a rollback and a second upgrade. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { KEY } from '../../releases/kept-backups.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePort } from '../../support/free-port.ts';
import { lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { PREVIOUS, releaseCommit, releasedQuorate } from '../../support/released-quorate.ts';
import { commandOutput } from '../../support/run-command.ts';
import { type Command, ServerProcess } from '../../support/server-process.ts';
import { text } from '../../support/values.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';

withBundleForFile();

test.skipIf(lacks(releaseCommit(PREVIOUS))).each(['its data directory', 'restore', '--restore-from'] as const)(
  `${PREVIOUS} continues this version's backup from %s, and this version continues the result`,
  { timeout: 300_000 },
  async (source) => {
    const [current, previous] = [quorateCommand(), await releasedQuorate(PREVIOUS)];
    const keyFlags = source === 'restore' ? [`--key-file=${KEY}`] : [];
    const backup = await BackupDestination.make({ keyFlags });
    onTestFinished(() => backup.remove());
    const dataDir = join(backup.dir, 'data');
    const [clientUrl, peerUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    const restore = (command: Command, dir: string, ...flags: string[]): Promise<string> =>
      commandOutput(command, 'restore', `--from=${backup.url}`, `--data-dir=${dir}`, ...keyFlags, ...flags);
    const written: string[] = [];

    /** The member must have every earlier key, and adds one. Both versions must then restore its state. */
    const takeTurn = async (command: Command): Promise<void> => {
      const flags = [`--backup-to=${backup.url}`, '--backup-interval=100ms'];
      if (keyFlags.length > 0) flags.push(`--backup-key-file=${KEY}`);
      if (written.length > 0 && source !== 'restore') flags.push(`--restore-from=${backup.url}`);
      if (source !== 'its data directory') rmSync(dataDir, { recursive: true, force: true });
      const member = ['--name=n1', `--initial-cluster=n1=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`];
      if (written.length > 0 && source === 'restore') await restore(command, dataDir, ...member);
      const server = ServerProcess.prepare(command, { dataDir, flags, member: { clientUrl, peerUrl } });
      onTestFinished(() => server.stop());
      await server.restart();
      const client = new RawClient(server.endpoint);
      onTestFinished(() => client.close());
      expect((await client.range({ key: 'turn', range_end: 'turo' })).kvs.map(({ key }) => text(key))).toEqual(written);
      const key = `turn ${written.length}`;
      const { revision } = (await client.put({ key, value: 'v' })).header;
      written.push(key);
      await backup.untilHolds(revision);
      const { hash } = await client.hashKv(revision);
      await server.kill();
      for (const [name, reader] of Object.entries({ current, previous })) {
        const copy = join(backup.dir, `${name} ${key}`);
        await restore(reader, copy, '--exact');
        expect(await hashOfDirectory(copy), `${name} after ${key}`).toMatchObject({ hash });
      }
    };

    for (const command of [current, current, previous, current]) await takeTurn(command);
    for (const reader of [current, previous])
      await commandOutput(reader, 'backups', backup.url, '--check', ...keyFlags);
  },
);
