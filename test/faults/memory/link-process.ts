/** Runs the distant links apart from the clients, so that busy clients do not add to the latency. */
import { once } from 'node:events';
import { Link } from '../../support/network/link.ts';
import { runClients } from './client-process.ts';

const ROUND_TRIP_MS = 40;

await runClients<number[], number[]>(async ({ input, ending, report }) => {
  const links = await Promise.all(input.map((port) => Link.open(port, { roundTripMs: ROUND_TRIP_MS })));
  report(links.map(({ port }) => port));
  await once(ending, 'abort');
});
