/** `adopt` on a node that has no member yet: supplies what `kubeadm join` does not copy. */
import { existsSync } from 'node:fs';
import { ensureKey, readBytes, replaceFile, SECRET } from '../files.ts';
import type { Given } from '../inputs.ts';
import { backupKeyIdOf, backupUrlOf } from '../settings.ts';
import { Refusal, type Step } from '../steps.ts';
import { updateAdoption } from './adoption.ts';
import { imageStep, type ImageChoice } from './image-step.ts';
import type { NodeContext } from './member.ts';
import { backupFolderOf, credentialsText, prepareBackupFolder } from './settings.ts';

export function preparationSteps(context: NodeContext, choice: ImageChoice, given: Given): Step[] {
  const { layout, node } = context.host;
  if (existsSync(node.manifestOf('kube-apiserver')))
    throw new Refusal(
      `this control-plane node has no ${node.manifestFile}: put it back, or for an external etcd see docs/migrate-from-etcd.md`,
    );
  const { backupKey } = given;
  const url = backupUrlOf(given);
  const install = imageStep(context, choice, undefined);
  const run = async (): Promise<void> => {
    await install.run();
    updateAdoption(node, { image: choice.image, unfinished: undefined });
  };
  const steps: Step[] = [{ ...install, run }];
  const stored = readBytes(layout.backupKey)?.toString('base64');
  if (backupKey !== undefined) {
    if (backupKeyIdOf({ backupKey }) !== backupKeyIdOf({ backupKey: stored ?? backupKey }))
      throw new Refusal(`${layout.backupKey} holds another key, and is never overwritten: move it away`);
    const write = (): void => void ensureKey(layout.backupKey, () => Buffer.from(backupKey, 'base64'));
    steps.push({ name: `Write ${layout.backupKey}`, run: write });
  } else if (stored === undefined)
    context.report.warn('if the cluster has a backup, the member cannot start without its key: add --backup-key-file');
  const dir = backupFolderOf(url);
  const credentials = url?.startsWith('s3:') === true ? credentialsText(given.environment ?? {}) : '';
  if (dir !== undefined)
    steps.push({ name: `Write the patch that mounts ${dir}`, run: () => prepareBackupFolder(node, dir) });
  else if (credentials !== '') {
    const write = (): void => replaceFile(layout.environmentFile, credentials, SECRET);
    steps.push({ name: `Write this shell's S3 credentials to ${layout.environmentFile}`, run: write });
  } else if (url !== undefined) context.report.warn('this shell has no AWS_ACCESS_KEY_ID, so the node needs a role');
  else if (backupKey !== undefined)
    context.report.warn("a backup also needs its folder's mount or its S3 credentials: add --backup-to");
  return steps;
}
