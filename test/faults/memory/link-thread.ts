/** Runs the distant links on a thread of their own, so that busy clients do not add to the latency. */
import { parentPort, workerData } from 'node:worker_threads';
import { Link } from '../../support/network/link.ts';

const ROUND_TRIP_MS = 40;

const links = await Promise.all(
  (workerData as number[]).map((port) => Link.open(port, { roundTripMs: ROUND_TRIP_MS })),
);
const ports = links.map(({ port }) => port);
parentPort?.postMessage(ports, []);
