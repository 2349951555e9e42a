import { expect, test } from 'vitest';
import { Code, EtcdError, etcdError, isEtcdError, receivedError } from '#core/base/etcd-error.ts';

test('an error is known by its name here, and after it came over the wire', () => {
  const { code, message } = etcdError('Compacted');
  expect(isEtcdError(etcdError('Compacted'), 'Compacted')).toBe(true);
  expect(isEtcdError(receivedError(code, message), 'Compacted')).toBe(true);
  expect(isEtcdError(receivedError(code, message), 'FutureRev')).toBe(false);
  expect(isEtcdError(new EtcdError(Code.Unknown, 'something else'), 'Compacted')).toBe(false);
});
