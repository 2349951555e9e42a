/** A no-op peer network, for a member that runs without peers. */
import { PeerCallError, type PeerCalls, type PeerNetwork, type PeerTransport } from './peer-transport.ts';

const transport: PeerTransport = {
  listen: () => Promise.resolve(),
  start: () => {},
  stop: () => Promise.resolve(),
  addPeer: () => {},
  updateSelf: () => {},
  updatePeer: () => {},
  removePeer: () => {},
  peers: () => [],
  send: () => {},
  sendSnapshot: (_message, source) => source.done(false),
  activeSince: () => undefined,
  remoteUrls: () => undefined,
  roundTrip: () => undefined,
  problemWith: () => undefined,
};

function rejectCall(): Promise<never> {
  return Promise.reject(new PeerCallError('there are no other members'));
}

const calls: PeerCalls = {
  members: rejectCall,
  knowsMember: rejectCall,
  versions: rejectCall,
  hashKv: rejectCall,
  promoteMember: rejectCall,
  renewLease: rejectCall,
  leaseTimeToLive: rejectCall,
  isDowngradeEnabled: rejectCall,
  close: () => {},
};

export const NO_PEERS: PeerNetwork = { transport: () => transport, calls: () => calls };
