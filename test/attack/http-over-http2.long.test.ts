import { describeAttacks } from './declare.ts';

describeAttacks('with plain HTTP over HTTP/2', [
  'h2-metrics',
  'h2-metrics-unread',
  'h2-health-resets',
  'h2-slow-bodies',
  'h2-gateway-slow-list',
  'h2-locks',
]);
