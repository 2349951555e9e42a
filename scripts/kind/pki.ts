/** Certificates for a Kind cluster: its own CA, a server and a peer pair per member, and a client pair for the API server. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Authority, newKey, YEAR_MS, type Subject } from '#tools/cluster/authority.ts';
import { apiServerPki, type KindPlan, memberNames, memberPki } from './plan.ts';

/** Nothing renews them. */
const VALIDITY_MS = 10 * YEAR_MS;

/** Creates them, unless they exist. */
export async function ensurePki(plan: KindPlan): Promise<void> {
  const stamp = join(plan.dir, 'complete');
  if (existsSync(stamp)) return;
  const authority = await Authority.create(`${plan.name} quorate`, newKey());
  const issue = async (dir: string, name: string, subject: Subject): Promise<void> => {
    const key = newKey();
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    writeFileSync(join(dir, 'ca.crt'), authority.certificate.toString());
    writeFileSync(join(dir, `${name}.crt`), await authority.issue(subject, key, VALIDITY_MS));
    writeFileSync(join(dir, `${name}.key`), key, { mode: 0o600 });
  };
  for (const member of memberNames(plan)) {
    const dir = memberPki(plan, member);
    const hosts = [member, 'localhost', '127.0.0.1'];
    await issue(dir, 'server', { commonName: member, hosts, usages: ['server'] });
    // A member presents the same certificate when it dials.
    await issue(dir, 'peer', { commonName: member, hosts, usages: ['server', 'client'] });
  }
  await issue(apiServerPki(plan), 'client', {
    commonName: 'kube-apiserver-etcd-client',
    hosts: [],
    usages: ['client'],
  });
  writeFileSync(stamp, '');
}
