/** Rejects every gRPC call. Used on HTTP-only listeners. */
import { Code } from '#core/base/etcd-error.ts';
import { deafReceiver } from './dispatcher.ts';
import type { CallOpener } from './transport.ts';

export const noCalls: CallOpener = {
  maxReceiveBytes: 0,
  open(_path, call) {
    call.sendStatus(Code.Unimplemented, 'no gRPC is served at this address');
    return deafReceiver;
  },
};
