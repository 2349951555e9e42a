/** Adds what the files of this machine's member show, if that member belongs to the examined cluster. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import type { ClusterFacts, IssuedCertificate } from '../../doctor/facts.ts';
import { localMember } from '../client/local-member.ts';
import { certificateOf } from './http-facts.ts';
import { observe } from './prober.ts';

/** `isLocal`: the endpoints come from these files. */
export async function withLocalFacts(facts: ClusterFacts, isLocal: boolean): Promise<ClusterFacts> {
  // The check "restart" reports an invalid file.
  const member = await localMember().catch(() => undefined);
  if (member === undefined) return facts;
  const { peerUrl, fileDigest, clientFiles, layout } = member;
  if (!isLocal && !facts.members.some(({ peerPorts }) => peerPorts.some(({ url }) => url === peerUrl))) return facts;
  const issued = async (path: string): Promise<IssuedCertificate> => {
    const name = basename(path, '.crt');
    const renewal = layout.certificates.isExternal
      ? `run \`kubeadm certs renew ${name}\`, and restart the API server`
      : `run \`quorate certs issue ${name}\`, and copy the result to the client; if it is no longer used, delete ${path}`;
    return { path, renewal, certificate: await observe(readFile(path).then(certificateOf)) };
  };
  const canRecover = layout.certificates.isExternal || existsSync(layout.caKey);
  return { ...facts, local: { peerUrl, fileDigest, canRecover, clients: await Promise.all(clientFiles.map(issued)) } };
}
