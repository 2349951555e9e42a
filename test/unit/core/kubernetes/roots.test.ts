import { expect, test } from 'vitest';
import { rootOf, Roots } from '#core/kubernetes/roots.ts';
import { storedObject } from '../../../support/kubernetes-values.ts';
import { text } from '../../../support/values.ts';

const ENCRYPTED = Buffer.from('k8s:enc:aesgcm:v1:k:x');
const object = (apiVersion: string, kind: string, namespace = ''): Buffer =>
  storedObject({ apiVersion, kind, namespace, name: 'a' });

test.each([
  ['/kubernetes.io/secrets/shop/a', ENCRYPTED, '/kubernetes.io/'],
  ['/hosted/one/namespaces/a', ENCRYPTED, '/hosted/one/'],
  ['/t/configmaps/namespaces/a', ENCRYPTED, '/t/'],
  ['/t/example.com/widgets/shop/a', ENCRYPTED, undefined],
  ['/t/example.com/secrets/shop/a', object('example.com/v1', 'Secret', 'shop'), '/t/'],
  ['/t/services/endpoints/shop/a', object('v1', 'Endpoints', 'shop'), '/t/'],
  ['/t/services/specs/shop/a', object('v1', 'Service', 'shop'), '/t/'],
  ['/t/minions/a', object('v1', 'Node'), '/t/'],
  ['/t/networkpolicies/namespaces/a', object('networking.k8s.io/v1', 'NetworkPolicy', 'namespaces'), '/t/'],
  ['/openshift.io/images/a', object('image.openshift.io/v1', 'Image'), '/openshift.io/'],
  ['/app/secrets/shop/a', Buffer.from('{"kind":1}'), undefined],
  ['/app/manifests/a', object('v1', 'Pod'), undefined],
])(
  'infers the Kubernetes storage root of %s from the key and value, or none if they are ambiguous',
  (key, value, expected) => {
    const root = rootOf(Buffer.from(key), value);
    expect(root && text(root)).toBe(expected);
  },
);

test('an API group folder is not taken for a storage root, in either key order, but a nested cluster is', () => {
  const keys = ['/t/example.com/secrets/shop/a', '/t/secrets/shop/a', '/t/inner/secrets/shop/a'];
  for (const order of [keys, keys.toReversed()]) {
    const roots = new Roots(Buffer.from('/registry/'));
    for (const key of order) roots.learn({ key: Buffer.from(key), value: ENCRYPTED });
    expect(keys.map((key) => text(roots.of(Buffer.from(key))!))).toEqual(['/t/', '/t/', '/t/inner/']);
  }
});
