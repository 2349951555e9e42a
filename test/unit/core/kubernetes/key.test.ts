import { describe, expect, test } from 'vitest';
import { namespacePrefixLength, parseKey, resourcePrefixLength } from '#core/kubernetes/key.ts';

describe('Kubernetes keys', () => {
  test.each([
    ['/registry/pods/shop/web-0', 'pods', 'shop', 'web-0'],
    ['/registry/namespaces/shop', 'namespaces', '', 'shop'],
    ['/registry/clusterroles/system:node.v2', 'clusterroles', '', 'system:node.v2'],
    ['/registry/services/specs/shop/web', 'services', 'shop', 'web'],
    ['/registry/services/endpoints/shop/web', 'endpoints', 'shop', 'web'],
    ['/registry/serviceaccounts/shop/default', 'serviceaccounts', 'shop', 'default'],
    ['/registry/minions/node-1.example.com', 'nodes', '', 'node-1.example.com'],
    ['/registry/controllers/shop/old', 'replicationcontrollers', 'shop', 'old'],
    ['/registry/ingress/shop/web', 'ingresses', 'shop', 'web'],
    ['/registry/example.com/widgets/shop/w', 'widgets.example.com', 'shop', 'w'],
    ['/registry/example.com/gadgets/g', 'gadgets.example.com', '', 'g'],
    ['/registry/apiregistration.k8s.io/apiservices/v1.apps', 'apiservices.apiregistration.k8s.io', '', 'v1.apps'],
    ['/registry/constructor/é', 'constructor', '', 'é'],
  ])('%s is parsed into resource, namespace and name', (key, resource, namespace, name) => {
    expect(parseKey(Buffer.from(key))).toEqual({ resource, namespace, name });
  });

  test.each([
    '',
    'compact_rev_key',
    '/registry/health',
    '/registry/pods/',
    '/registry/pods/shop/',
    '/registry//x',
    '/registry/example.com/widgets',
    '/registryx/pods/a/b',
  ])('"%s" is not an object key', (key) => {
    expect(parseKey(Buffer.from(key))).toBeUndefined();
  });

  test('are parsed under a custom --etcd-prefix', () => {
    const parsed = parseKey(Buffer.from('/kubernetes.io/secrets/a/b'), Buffer.from('/kubernetes.io/'));
    expect(parsed).toEqual({ resource: 'secrets', namespace: 'a', name: 'b' });
  });

  test('are parsed even if they are not valid UTF-8', () => {
    expect(parseKey(Buffer.from('/registry/pods/\xff/\0', 'latin1'))).toMatchObject({ namespace: 'ÿ', name: '\0' });
  });

  test.each([
    ['/registry/services/specs/shop/web', '/registry/services/specs/', '/registry/services/specs/shop/'],
    ['/registry/minions/n1', '/registry/minions/', ''],
    ['/other/a/b', '', ''],
  ])('the resource and namespace prefixes of %s are found', (key, resource, namespace) => {
    const length = resourcePrefixLength(Buffer.from(key));
    expect(key.slice(0, length)).toBe(resource);
    expect(key.slice(0, namespacePrefixLength(Buffer.from(key), length))).toBe(namespace);
  });
});
