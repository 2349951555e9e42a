/** Everything of a checkout that programs and scripts may rely on, as sorted lists of names. */
import type { Checkout } from './checkout.ts';
import { exported } from './exports.ts';
import { fileKeys, flags, variables } from './options.ts';
import { served } from './served.ts';
import { subcommands } from './subcommands.ts';

export const KINDS = ['flags', 'variables', 'fileKeys', 'subcommands', 'routes', 'rpcs', 'metrics', 'exports'] as const;

export type PublicInterface = Readonly<Record<(typeof KINDS)[number], readonly string[]>>;

/** `knownRoutes`: routes of earlier releases. They have to be tried, because a server does not list its routes. */
export async function readInterface(checkout: Checkout, knownRoutes: readonly string[] = []): Promise<PublicInterface> {
  const lists: PublicInterface = {
    flags: await flags(checkout),
    variables: await variables(checkout),
    fileKeys: await fileKeys(checkout),
    subcommands: await subcommands(checkout),
    ...(await served(checkout, knownRoutes)),
    exports: await exported(checkout),
  };
  const sorted = KINDS.map((kind) => [kind, [...new Set(lists[kind])].sort()]);
  return Object.fromEntries(sorted) as PublicInterface;
}
