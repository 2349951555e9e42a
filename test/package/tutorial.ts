/** Follows docs/manual-setup.md and then the restore by hand in a release archive, with nothing but that archive. */
import { execFileSync } from 'node:child_process';
import { chmodSync, copyFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { parseSteps } from '../support/migration-guide.ts';
import { tempDir } from '../support/temp-dir.ts';
import { SUBSTITUTIONS, TutorialMachine } from './tutorial-machine.ts';

const VALUE = `"value":"${btoa('hello')}"`;
const A_FEW_SECONDS = { timeout: 30_000, interval: 1000 };

/** Call within a test. */
export async function followTutorial(archive: string): Promise<void> {
  console.info(`The tutorial runs with these substitutions:\n- ${SUBSTITUTIONS.join('\n- ')}`);
  const read = (name: string): string =>
    execFileSync('tar', ['-xzOf', archive, '--wildcards', `*/docs/${name}`], { encoding: 'utf8' });
  const page = read('manual-setup.md');
  const linked = parseSteps(['operations.md', 'backup.md', 'restore.md'].map(read).join('\n'));
  const linkedStep = (name: string): string => linked.get(name) ?? expect.fail(`the manual has no step ${name}`);
  const steps = parseSteps(page);
  const followed = new Set<string>();
  const step = (name: string): string => {
    followed.add(name);
    return steps.get(name) ?? expect.fail(`the tutorial has no step ${name}`);
  };
  const { workstation, machines } = createMachines(archive);
  // In sequence, as the reader works, so a step that waits for a later machine times out.
  const onEach = async (name: string, codeOf = step): Promise<string[]> => {
    const outputs: string[] = [];
    for (const machine of machines) outputs.push(await machine.run(codeOf(name)));
    return outputs;
  };

  await workstation.run(step('addresses'));
  await onEach('addresses');
  await workstation.run(step('certificates'));
  const repeated = await workstation.attempt(step('certificates'));
  expect(repeated).toEqual({ status: 1, output: 'The keys exist, and are not replaced.\n' });
  await onEach('install');
  for (const [index, machine] of machines.entries()) {
    machine.adaptExamples();
    await machine.run(step('name').replaceAll('1', String(index + 1)));
  }
  await onEach('start');
  await onEach('connect');
  const fresh = await machines[0]!.attempt(step('doctor'));
  expect(fresh.status, fresh.output).toBe(2);
  expect(fresh.output.match(/^(?:WARNING|UNKNOWN) +\S+/gm), fresh.output).toEqual(['WARNING  backup']);

  const leader = machines[(await onEach('find-leader')).indexOf('etcd_server_is_leader 1\n')]!;
  const other = machines.find((machine) => machine !== leader)!;
  await leader.run(step('stop'));
  await other.run(step('put'));
  const degraded = await other.attempt(step('doctor'));
  expect(degraded.status, degraded.output).toBe(1);
  expect(degraded.output).toMatch(/^FAILURE +members +q\d: is down/m);
  expect(await leader.run(step('rejoin'))).toContain(VALUE);

  await onEach('backup');
  expect(await vi.waitFor(() => other.run(linkedStep('check')), A_FEW_SECONDS)).toMatch(
    /^ok: the restored data equals/m,
  );
  await other.run(step('doctor'));

  // The cluster commands also work on this layout.
  const renew = `cp ${workstation.home}/ca.key /etc/quorate; quorate certs renew --dir /etc/quorate`;
  expect(await other.run(renew)).toContain('[3/3] Renew');
  await other.run('quorate can-stop --wait --dir /etc/quorate');

  for (const name of ['variables', 'stop', 'prepare']) await onEach(name, linkedStep);
  const revisions = (await onEach('restore-backup', linkedStep)).map((output) => /Revision (\d+)/.exec(output)?.[1]);
  expect(revisions).toEqual(['2', '2', '2']);
  await onEach('start', linkedStep);
  for (const output of await onEach('rejoin')) expect(output).toContain(VALUE);

  expect([...followed]).toEqual([...steps.keys()]);
  expect(page.match(/^```sh$/gm)).toHaveLength(steps.size);
}

function createMachines(archive: string): { workstation: TutorialMachine; machines: TutorialMachine[] } {
  const work = tempDir('quorate-tutorial-');
  chmodSync(work, 0o755);
  const workstation = new TutorialMachine(work, 10);
  const machines = [11, 12, 13].map((host) => new TutorialMachine(work, host));
  onTestFinished(async () => {
    await Promise.all(machines.map((machine) => machine.run('systemctl stop quorate')));
  });
  copyFileSync(archive, join(workstation.home, basename(archive)));
  return { workstation, machines };
}
