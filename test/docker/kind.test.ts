/**
 * scripts/kind-up and kind-down with a real Docker engine, and with stubs for kind and kubectl that record their
 * arguments. test/kind covers the Kind cluster itself.
 */
import { execFile } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { lacks } from '../support/needs.ts';
import { RawClient } from '../support/raw-client.ts';
import { tempDir } from '../support/temp-dir.ts';
import { docker, image, inspect, ENGINE } from './support/engine.ts';

const REPO = join(import.meta.dirname, '../..');
const NAME = `kind-test-${randomInt(1_000_000)}`;
const STAND_IN = `#!/bin/sh
echo "$(basename "$0") $*" >>"$CALLS"
case "$(basename "$0") $1 $2" in
  'kind get clusters') cat "$CALLS.clusters" ;;
  'kind get nodes') echo ${NAME}-control-plane ;;
  'kind create cluster')
    cp "$4" "$CALLS.config"; echo ${NAME} >"$CALLS.clusters"
    docker create --name ${NAME}-control-plane --volume "$CALLS.config:/kind/kubeadm.conf:ro" "$IMAGE" --version ;;
  'kind delete cluster') : >"$CALLS.clusters"; docker rm --force --volumes ${NAME}-control-plane ;;
esac
`;

describe.skipIf(lacks(ENGINE))(
  'kind-up and kind-down, with real members and stubs for kind and kubectl',
  { timeout: 180_000 },
  () => {
    const dir = tempDir('kind-', afterAll);
    let calls = '';
    let tag = '';

    beforeAll(async () => {
      calls = join(dir, 'calls');
      for (const name of ['kind', 'kubectl']) await writeFile(join(dir, name), STAND_IN, { mode: 0o755 });
      await writeFile(calls, '');
      await writeFile(`${calls}.clusters`, '');
      await docker('network', 'create', NAME);
      tag = await image();
    }, 600_000);

    afterAll(async () => {
      await script('kind-down').catch(() => {});
      await docker('network', 'rm', NAME);
    });

    async function script(name: 'kind-up' | 'kind-down', ...args: string[]): Promise<string> {
      const { stdout, stderr } = await promisify(execFile)(join(REPO, 'scripts', name), ['--name', NAME, ...args], {
        env: {
          ...process.env,
          PATH: `${dir}:${process.env['PATH'] ?? ''}`,
          CALLS: calls,
          IMAGE: tag,
          KIND_EXPERIMENTAL_DOCKER_NETWORK: NAME,
        },
      });
      return stdout + stderr;
    }

    const called = (): string[] =>
      readFileSync(calls, 'utf8')
        .split('\n')
        .filter((line) => line.includes(' '));
    const containers = async (): Promise<string[]> =>
      (await docker('ps', '--all', '--filter', `name=${NAME}-etcd`, '--format', '{{.Names}}')).split('\n').sort();

    test('kind-up starts three members with TLS, creates the Kind cluster and waits for its nodes', async () => {
      const output = await script('kind-up', '--members', '3', '--image', tag);
      expect(output).toContain('done.');
      expect(await containers()).toEqual([1, 2, 3].map((i) => `${NAME}-etcd-${i}`));
      const config = join(REPO, '.cache/kind', NAME, 'kind-config.yaml');
      expect(called().filter((line) => !line.endsWith('version'))).toEqual([
        'kind get clusters',
        `kind create cluster --config ${config}`,
        `kubectl --context kind-${NAME} get --raw=/readyz --request-timeout=10s`,
        `kubectl --context kind-${NAME} wait --for=condition=Ready nodes --all --timeout=180s`,
        `kubectl --context kind-${NAME} get nodes`,
      ]);
      expect(parse(readFileSync(`${calls}.config`, 'utf8'))).toMatchObject({ kind: 'Cluster', name: NAME });
    });

    /** Connects like the API server, with the certificate that the Kind node gets. */
    async function client(withCertificate: boolean): Promise<RawClient> {
      const pki = (file: string): Buffer => readFileSync(join(REPO, '.cache/kind', NAME, 'api-server', file));
      const address = await inspect(
        `${NAME}-etcd-2`,
        `{{(index .NetworkSettings.Networks ${JSON.stringify(NAME)}).IPAddress}}`,
      );
      const own = withCertificate ? [pki('client.key'), pki('client.crt')] : [];
      const options = { 'grpc.ssl_target_name_override': `${NAME}-etcd-2` };
      return new RawClient(`${address}:2379`, options, grpc.credentials.createSsl(pki('ca.crt'), ...own));
    }

    test('the members form a cluster that requires a client certificate', async () => {
      const apiServer = await client(true);
      await apiServer.put({ key: '/registry/x', value: 'x' });
      const { members } = await apiServer.memberList();
      expect(members.map(({ name }) => name).sort()).toEqual(await containers());
      for (const { peerURLs, clientURLs } of members) {
        expect([...peerURLs, ...clientURLs]).toEqual([
          expect.stringMatching(/^https:/),
          expect.stringMatching(/^https:/),
        ]);
      }
      apiServer.close();
      const stranger = await client(false);
      await expect(stranger.range({ key: '/registry/x' }, { timeoutMs: 3000 })).rejects.toThrow();
      stranger.close();
    });

    test("doctor needs no flags in a member's container", async () => {
      // A finding about this machine's disk fails the command, but leaves the report.
      const report = await docker('exec', `${NAME}-etcd-1`, 'quorate', 'doctor').catch(({ stdout }) => stdout);
      expect(report).toContain(`${NAME}-etcd-3`);
    });

    test('a second kind-up, with one member stopped, keeps the existing cluster and its data', async () => {
      const before = called().length;
      await docker('stop', `${NAME}-etcd-1`);
      await script('kind-up', '--tls', '--members', '3', '--image', tag);
      expect(called().slice(before).join('\n')).not.toContain('create');
      const apiServer = await client(true);
      expect((await apiServer.range({ key: '/registry/x' })).count).toBe(1n);
      apiServer.close();
    });

    test.each([
      { options: ['--tls'], reason: 'it was created with --members 3 --tls' },
      { options: ['--no-tls', '--members', '3'], reason: 'it was created with --members 3 --tls' },
      { options: ['--tls', '--members', '3', '--image', 'other'], reason: 'runs the image quorate:test' },
      {
        options: ['--tls', '--members', '3', '--node-image', 'other'],
        reason: 'created with --node-image quorate:test',
      },
      {
        options: ['--tls', '--members', '3', '--config', 'deploy/kind/mutual-tls.yaml', '--', '--enable-ui'],
        reason: 'runs without --enable-ui',
      },
    ])(
      'kind-up $options refuses an existing cluster that was created with other options',
      async ({ options, reason }) => {
        await expect(script('kind-up', ...options)).rejects.toThrow(reason);
        expect(await containers()).toHaveLength(3);
      },
    );

    test('kind-up recreates a removed container, but fails if its volume is gone', async () => {
      const up = (): Promise<string> => script('kind-up', '--tls', '--members', '3', '--image', tag);
      await docker('rm', '--force', `${NAME}-etcd-3`);
      expect(await up()).toContain('done.');
      await docker('rm', '--force', `${NAME}-etcd-3`);
      await docker('volume', 'rm', `${NAME}-etcd-3`);
      await expect(up()).rejects.toThrow(`the volume of ${NAME}-etcd-3 is gone`);
    });

    test('kind-down deletes the Kind cluster and removes the containers, volumes and files', async () => {
      await script('kind-down');
      expect(called().at(-1)).toBe(`kind delete cluster --name ${NAME}`);
      expect(await containers()).toEqual(['']);
      expect(await docker('volume', 'ls', '--format', '{{.Name}}')).not.toContain(NAME);
      expect(() => readFileSync(join(REPO, '.cache/kind', NAME, 'kind-config.yaml'))).toThrow('ENOENT');
    });

    test('kind-up names a missing program and its download URL', async () => {
      const bin = join(dir, 'bin');
      await mkdir(bin);
      for (const program of ['bash', 'dirname', 'node', 'docker']) {
        const { stdout } = await promisify(execFile)('sh', ['-c', `command -v ${program}`]);
        await symlink(stdout.trim(), join(bin, program));
      }
      const up = promisify(execFile)('scripts/kind-up', ['--name', NAME], {
        cwd: REPO,
        env: { ...process.env, PATH: bin },
      });
      await expect(up).rejects.toThrow('kind is needed: https://');
    });
  },
);
