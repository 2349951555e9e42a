import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { objectFacts } from '#adapters/http/ui/kubernetes-object.ts';
import { secretData, storedObject } from '../../../support/kubernetes-values.ts';

const POD = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  name: 'web',
  namespace: 'shop',
  labels: { app: 'web', 'app.kubernetes.io/name': '<b>web</b>' },
  createdSeconds: 1_766_000_000,
};
const POD_FACTS = { ...POD, labels: Object.entries(POD.labels) };

describe('objectFacts', () => {
  test('reads the metadata of a protobuf object', () => {
    expect(objectFacts(storedObject(POD))).toEqual(POD_FACTS);
    const bare = { apiVersion: 'v1', kind: 'Node', name: 'n1' };
    expect(objectFacts(storedObject(bare))).toEqual({ ...bare, namespace: '', labels: [] });
  });

  test('reads the metadata of a JSON object, such as a custom resource', () => {
    const { apiVersion, kind, createdSeconds, ...metadata } = POD;
    const creationTimestamp = new Date(createdSeconds * 1000).toISOString();
    const value = { apiVersion, kind, metadata: { ...metadata, creationTimestamp }, spec: { replicas: 2 } };
    expect(objectFacts(Buffer.from(JSON.stringify(value)))).toEqual(POD_FACTS);
    const odd = {
      apiVersion: 'v1',
      kind: 'Odd',
      metadata: { name: 1, labels: ['x', null], creationTimestamp: 'never' },
    };
    const facts = { apiVersion: 'v1', kind: 'Odd', name: '', namespace: '' };
    expect(objectFacts(Buffer.from(JSON.stringify(odd)))).toEqual({ ...facts, labels: [['0', 'x'], ['1', '']] }); // prettier-ignore
  });

  test('exposes neither the data nor the annotations of a Secret', () => {
    const applied = { 'kubectl.kubernetes.io/last-applied-configuration': '{"stringData":{"password":"hunter2"}}' };
    const rest = secretData({ password: 'hunter2' });
    const secret = { apiVersion: 'v1', kind: 'Secret', name: 'db', annotations: applied, rest };
    const facts = objectFacts(storedObject(secret));
    expect(facts).toMatchObject({ kind: 'Secret', name: 'db' });
    expect(JSON.stringify(facts)).not.toContain('hunter2');
  });

  test('only marks an encrypted object as encrypted', () => {
    expect(objectFacts(Buffer.from('k8s:enc:aescbc:v1:key1:x'))).toMatchObject({
      name: '',
      opaque: 'Encrypted by the API server (aescbc v1, key1)',
    });
  });

  test('returns undefined for other values, and does not throw for damaged objects', () => {
    for (const text of ['', 'k8s', 'text', '{', '[]', '{}', '{"kind":"Pod"}']) {
      expect(objectFacts(Buffer.from(text))).toBeUndefined();
    }
    const complete = storedObject(POD);
    const random = new SeededRandom(1);
    for (let end = 4; end < complete.length; end++) {
      const damaged = Buffer.from(complete);
      damaged[random.below(complete.length)] = random.below(256);
      // Any result is acceptable, as long as it does not throw.
      for (const value of [complete.subarray(0, end), damaged]) expect(() => objectFacts(value)).not.toThrow();
    }
  });
});
