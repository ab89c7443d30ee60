/** What a server needs to accept links on behalf of a compute node. */
import type { Logger } from '../../src/adapters/logger.ts';
import type { FromHolder, PeerChannel, ToHolder } from './messages.ts';

export interface PeerDoor {
  /** This compute node's incarnation. */
  readonly life: string;
  readonly secret: () => Promise<string>;
  readonly serve: (channel: PeerChannel<FromHolder, ToHolder>) => void;
  readonly logger: Logger;
}
