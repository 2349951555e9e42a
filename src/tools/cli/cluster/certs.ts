/** Runs the subcommands of `certs`, and words their results. */
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { stringify } from 'yaml';
import { safeText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import { certificateWarnings, issueClient, listCertificates, readCa, renewCertificates } from '../../cluster/certs.ts';
import { SECRET, textOf, writeFile } from '../../cluster/files.ts';
import { locateCluster } from '../../cluster/identity.ts';
import { PHASES, rotateCa, type Phase } from '../../cluster/rotate-ca.ts';
import { newCa } from '../../cluster/settings.ts';
import type { Context } from '../../cluster/steps.ts';
import { endpointsOf } from '../../cluster/view.ts';
import { text, type Args } from '../data/command-parts.ts';
import { columns } from './columns.ts';
import { locked, optional, type Outcome } from './context.ts';

/** As in `doctor`. It makes the timer's unit fail, which monitoring sees. */
const EXIT_WARNING = 2;

export function runList({ host: { layout }, report }: Context): Promise<Outcome> {
  const certificates = listCertificates(layout);
  const warnings = certificateWarnings(certificates, existsSync(layout.caKey));
  for (const warning of warnings) report.warn(warning);
  const rows = certificates.map(({ path, kind, subject, expires, state }) =>
    [path, kind, subject, expires.slice(0, 10), state].map(safeText),
  );
  return Promise.resolve({
    lines: columns([['FILE', 'KIND', 'SUBJECT', 'EXPIRES', 'STATE'], ...rows]),
    json: { certificates, warnings },
    exitCode: warnings.length > 0 ? EXIT_WARNING : 0,
  });
}

export async function runRenew(context: Context, args: Args): Promise<Outcome> {
  const { layout } = context.host;
  const onlyDue = args['if-due'] === true;
  readCa(layout);
  if (existsSync(layout.caKey)) await locked(context, () => renewCertificates(context, onlyDue));
  else if (!onlyDue) {
    context.report.warn(`nothing was renewed, because the CA's key is not in ${layout.caKey}`);
    return { ...(await runList(context)), exitCode: EXIT_WARNING };
  }
  return runList(context);
}

export async function runIssue(context: Context, args: Args): Promise<Outcome> {
  const { host, report } = context;
  const dir = resolve(optional(args, 'out') ?? '.');
  const files = await issueClient(host.layout, text(args, 'client'), dir);
  const { endpoints: known, clusterId } = await locateCluster(context);
  const endpoints = await context
    .connect()
    .observe(known, clusterId)
    .then(({ members }) => endpointsOf(members))
    .catch((error: unknown) => {
      report.warn(`the endpoints may be outdated: ${messageOf(error)}`);
      return known;
    });
  report.say('Copy the three files to the client. No timer renews them: run this command again within a year.');
  const block = { etcd: { external: { endpoints, ...files } } };
  return { lines: [stringify(block, { lineWidth: 0 }).trimEnd()], json: block };
}

export async function runNewCa(_context: Context, args: Args): Promise<Outcome> {
  const file = resolve(text(args, 'file'));
  if (existsSync(file)) throw new Error(`${file} exists, and a key is never overwritten`);
  const { caCertificates, caKey } = await newCa();
  writeFile(file, caCertificates + caKey, SECRET);
  const next = 'Next, on each machine: quorate certs rotate-ca FILE --phase trust';
  return { lines: [`The new CA and its key are in ${file}.`, next], json: { file } };
}

const AFTER_PHASE: Readonly<Record<Phase, string>> = {
  trust: 'Once all machines are done, give the clients the new ca.crt, which holds both CAs. Then run --phase sign',
  sign: 'Once all machines are done, issue new certificates to the clients. Then run --phase finish',
  finish: 'Once all machines are done, old invitations open no connection. Keep a new one off the machines',
};

export async function runRotateCa(context: Context, args: Args): Promise<Outcome> {
  const phase = PHASES.find((each) => each === text(args, 'phase')) ?? 'trust';
  const file = text(args, 'file');
  await locked(context, () => rotateCa(context, phase, textOf(file, readFileSync(file))));
  return { lines: [`${AFTER_PHASE[phase]}.`], json: { phase, certificates: listCertificates(context.host.layout) } };
}
