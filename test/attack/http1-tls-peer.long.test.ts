import { describeAttacks } from './declare.ts';

describeAttacks('on HTTP/1.1, TLS and the peer port', [
  'slow-headers',
  'idle-connections',
  'pipelined-metrics',
  'gzip-body',
  'web-socket-messages',
  'deep-json',
  'peer-garbage',
  'peer-huge-posts',
  'peer-many-members',
  'tls-handshakes',
  'tls-burst',
  'login-storm',
]);
