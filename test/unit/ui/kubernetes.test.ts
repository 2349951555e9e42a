import { describe, expect, test } from 'vitest';
import { isSecret, preview, typeOf } from '../../../src/ui/kubernetes.ts';
import { storedObject } from '../../support/kubernetes-values.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const SECRET = storedObject({ apiVersion: 'v1', kind: 'Secret', name: 'db' });
const ROLE = storedObject({ apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role', name: 'r' });

describe('Kubernetes objects in the dashboard', () => {
  test.each([
    ['/registry/secrets/shop/db', 'anything', true],
    ['/registry/secrets-store/x', 'anything', false],
    ['/other/secrets/shop/db', SECRET, true],
    ['/other/secrets/shop/db', JSON.stringify({ kind: 'Secret', apiVersion: 'v1', data: {} }), true],
    ['/x', JSON.stringify({ kind: 'Issuer', apiVersion: 'v1', ref: { kind: 'Secret' } }), false],
    ['/x', '{"kind":"Secret"', false],
    ['/registry/roles/shop/r', ROLE, false],
  ])('isSecret classifies %s by key and value', (key, value, expected) => {
    expect(isSecret({ key: bytes(key), value: typeof value === 'string' ? bytes(value) : value })).toBe(expected);
  });

  test('are previewed by API version and kind', () => {
    expect(typeOf(ROLE)).toEqual({ apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role' });
    const kv = { key: bytes('k'), createRevision: 1, modRevision: 1, version: 1, lease: 0n, isSecret: false };
    expect(preview({ ...kv, value: ROLE }, 10)).toBe('rbac.authorization.k8s.io/v1 Role');
    expect(preview({ ...kv, value: bytes('0123456789ab') }, 10)).toBe('0123456789');
    expect(preview({ ...kv, value: bytes('x'), isSecret: true }, 10)).toBe('Secret');
  });
});
