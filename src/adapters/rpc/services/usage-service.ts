/**
 * quorate.Usage, which etcd does not have. It serves `quorate usage` on the client URLs, with their TLS and
 * authentication. Request and response are a google.protobuf.StringValue with JSON: a UsageQuery and a UsageReport.
 */
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { WireReader, WireWriter } from '#core/base/wire.ts';
import type { UsageMonitor } from '#server/usage/usage-monitor.ts';
import { usageQueryOf } from '#core/ports/usage-report.ts';
import type { ServiceRegistry } from '../service-registry.ts';

export const USAGE_REPORT_PATH = '/quorate.Usage/Report';
const VALUE_TAG = 0x0a;

export function registerUsage(registry: ServiceRegistry, usage: Pick<UsageMonitor, 'report'>): void {
  registry.unary(
    USAGE_REPORT_PATH,
    async (ctx, bytes) => encodeJsonMessage(await usage.report(ctx, usageQueryOf(decodeJsonMessage(bytes)))),
    { isServedByLearner: () => true },
  );
}

export function encodeJsonMessage(value: object): Uint8Array {
  const writer = new WireWriter();
  writer.string(VALUE_TAG, JSON.stringify(value));
  return writer.finish();
}

export function decodeJsonMessage(bytes: Uint8Array): unknown {
  const reader = new WireReader(bytes);
  const text = reader.more() && reader.tag() === VALUE_TAG ? reader.string() : '{}';
  try {
    return JSON.parse(text);
  } catch {
    throw new EtcdError(Code.InvalidArgument, 'quorate: the usage message is not JSON');
  }
}
