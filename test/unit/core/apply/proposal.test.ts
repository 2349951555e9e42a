import { expect, test } from 'vitest';
import { commandOf } from '#core/apply/command.ts';
import { composed, encodeProposal, received, type Proposal } from '#core/apply/proposal.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { decodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodeLeaseGrantRequest,
  encodeLeaseRevokeRequest,
  encodePutRequest,
  encodeTxnRequest,
} from '#core/gen/rpc.ts';

const key = utf8Encode('k');
const value = utf8Encode('v');

/** Each with its log entry as the first release (be9d69c) encoded it for the user `ann` at revision 3. */
const PROPOSALS: [Proposal, string][] = [
  [received('put', encodePutRequest({ key, value, lease: 7n })), '22080a016b1201761807a2060908051203616e6e1803'],
  [received('deleteRange', encodeDeleteRangeRequest({ key, prevKv: true })), '2a050a016b1801a2060908051203616e6e1803'],
  [
    received('txn', encodeTxnRequest({ success: [{ requestPut: { key } }] })),
    '3207120512030a016ba2060908051203616e6e1803',
  ],
  [
    received('compaction', encodeCompactionRequest({ revision: 9, physical: true })),
    '3a0408091001a2060908051203616e6e1803',
  ],
  [received('leaseGrant', encodeLeaseGrantRequest({ ID: 7n, TTL: 60 })), '4204083c1007a2060908051203616e6e1803'],
  [received('leaseRevoke', encodeLeaseRevokeRequest({ ID: 7n })), '4a020807a2060908051203616e6e1803'],
  [
    composed({ leaseCheckpoint: { checkpoints: [{ ID: 7n, remainingTTL: 30 }] } }),
    '5a060a040807101ea2060908051203616e6e1803',
  ],
  [composed({ alarm: { action: 1, memberID: 2n, alarm: 1 } }), '5206080110021801a2060908051203616e6e1803'],
  [composed({ clusterVersionSet: { ver: '3.6.0' } }), 'a2060908051203616e6e1803a251070a05332e362e30'],
  [
    composed({ clusterMemberAttrSet: { memberID: 2n, memberAttributes: { name: 'a', clientUrls: ['http://h:1'] } } }),
    'a2060908051203616e6e1803aa51130802120f0a0161120a687474703a2f2f683a31',
  ],
  [composed({ downgradeInfoSet: { enabled: true, ver: '3.5.0' } }), 'a2060908051203616e6e1803b2510908011205332e352e30'],
  [composed({ authEnable: {} }), 'a2060908051203616e6e1803c23e00'],
  [
    composed({ authenticate: { name: 'ann', password: '', simpleToken: 'x' } }),
    'a2060908051203616e6e1803a23f080a03616e6e1a0178',
  ],
  [
    composed({ authUserAdd: { name: 'ann', password: '', options: { noPassword: false }, hashedPassword: 'h' } }),
    'a2060908051203616e6e1803e2440a0a03616e6e1a00220168',
  ],
  [
    composed({ authRoleGrantPermission: { name: 'r', perm: { permType: 2, key, rangeEnd: value } } }),
    'a2060908051203616e6e18039a4b0d0a01721208080212016b1a0176',
  ],
];

test.each(PROPOSALS)(
  'proposal %# encodes to the same entry as in the first release, and decodes to the same command',
  (proposal, hex) => {
    const entry = encodeProposal(proposal, { ID: 5n, username: 'ann', authRevision: 3 });
    expect(Buffer.from(entry).toString('hex')).toBe(hex);
    const { kind, request } = proposal;
    expect(commandOf(decodeInternalRaftRequest(entry))).toEqual({ kind, request });
  },
);
