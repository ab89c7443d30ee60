/**
 * Connects one compute node to another, as server/peers/dial.ts and peer-server.ts do over a real network.
 */
import { PeerUnreachable } from '../../../compute-node/peers/links.ts';
import type { FromPrimary, Peer, PeerChannel, ToPrimary } from '../../../compute-node/peers/messages.ts';
import type { Links } from '../world/links.ts';
import { connectPeers } from '../world/peer-channel.ts';
import type { SimProcess } from '../world/process.ts';

const HANDSHAKE_TIMEOUT_MS = 1_000;

/** The side that accepts links from other compute nodes. */
export interface LinkAcceptor {
  readonly process: SimProcess;
  /** Null while the node is down. */
  readonly incarnation: string | null;
  /** Null while the node is starting. */
  readonly serve: ((channel: PeerChannel<FromPrimary, ToPrimary>) => void) | null;
}

export interface DialOptions {
  readonly links: Links;
  readonly caller: SimProcess;
  readonly door: LinkAcceptor;
  readonly peer: Peer;
  /** See connectPeers. */
  readonly weight: number;
}

/** Rejects with PeerUnreachable if the peer cannot be reached. */
export function dialPeer(options: DialOptions): Promise<PeerChannel<ToPrimary, FromPrimary>> {
  const { links, caller, door, peer, weight } = options;
  const there = links.between(caller.name, door.process.name);
  const back = links.between(door.process.name, caller.name);
  return new Promise((resolve, reject) => {
    let isOver = false;
    const end = (settle: () => void): void => {
      if (isOver) return;
      isOver = true;
      timeout.cancel();
      settle();
    };
    const refuse = (why: string, hasEnded: boolean): void => {
      if (back.cuts > 0) return;
      caller.later(links.delayMs(back, 0), 'refused', () =>
        end(() => reject(new PeerUnreachable(peer, hasEnded, new Error(why)))),
      );
    };
    const timeout = caller.after(HANDSHAKE_TIMEOUT_MS, () =>
      end(() => reject(new PeerUnreachable(peer, false, new Error('no answer')))),
    );
    if (there.cuts > 0) return;
    links.world.after(links.delayMs(there, 0), null, 'dial', () => {
      if (!door.process.isUp) {
        refuse('connection refused', true);
        return;
      }
      door.process.later(0, 'accept', () => {
        if (door.incarnation !== peer.computeId) refuse('another incarnation is listening', true);
        else if (door.serve === null) refuse('it is starting', false);
        else if (!isOver && caller.isUp) {
          const ends = connectPeers<ToPrimary, FromPrimary>(links, caller, door.process, weight);
          door.serve(ends.server);
          if (back.cuts > 0) return;
          caller.later(links.delayMs(back, 0), 'connected', () => {
            if (isOver) ends.break();
            else end(() => resolve(ends.caller));
          });
        }
      });
    });
  });
}
