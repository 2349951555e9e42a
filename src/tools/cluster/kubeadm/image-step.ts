/** Brings quorate's image onto the node, from the release's file or from a registry. */
import { isFile } from '../files.ts';
import { Refusal, type Step } from '../steps.ts';
import { IMAGE_FILE, Images, splitImage } from './images.ts';
import type { NodeContext } from './member.ts';

export interface ImageChoice {
  readonly image: string;
  /** The operator has given its name. */
  readonly isNamed: boolean;
  /** The archive that holds it. Without one, a named image is pulled. */
  readonly file: string | undefined;
}

/** Throws if the step could not succeed. `etcdImage` is kept too, for `revert`. */
export function imageStep({ host, report }: NodeContext, choice: ImageChoice, etcdImage: string | undefined): Step {
  const { image, file, isNamed } = choice;
  const images = new Images(host.node);
  if (splitImage(image) === undefined)
    throw new Refusal('kubeadm can keep only an image with a name like REPOSITORY/etcd:3.7.4-0: tag it so');
  if (file !== undefined) {
    if (!isFile(file)) throw new Refusal(`there is no file ${file}`);
    images.checkImport();
  } else if (!isNamed && !images.has(image))
    throw new Refusal(
      `this installation has no ${IMAGE_FILE}: unpack the release's kubeadm archive, or give --image-file or --image`,
    );
  const run = (): void => {
    if (file === undefined) images.pull(image);
    else images.import(file, image);
    if (etcdImage !== undefined) images.pin(etcdImage);
    if (!images.pin(image) && (file !== undefined || !isNamed))
      report.warn(
        'containerd before 1.6.22 and 1.7.3 cannot protect an unused image from the kubelet: ' +
          'if the pod ever lacks its image, run `quorate adopt --apply` again',
      );
  };
  return { name: `${file === undefined ? 'Pull' : 'Import'} ${image}`, run };
}
