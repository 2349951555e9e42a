import { expect, test } from 'vitest';
import { Code, EtcdError, etcdError, isEtcdError, receivedError } from '#core/base/etcd-error.ts';

test('isEtcdError recognizes an error by name, whether it is local or was received over gRPC', () => {
  const { code, message } = etcdError('Compacted');
  expect(isEtcdError(etcdError('Compacted'), 'Compacted')).toBe(true);
  expect(isEtcdError(receivedError(code, message), 'Compacted')).toBe(true);
  expect(isEtcdError(receivedError(code, message), 'FutureRev')).toBe(false);
  expect(isEtcdError(new EtcdError(Code.Unknown, 'something else'), 'Compacted')).toBe(false);
});
