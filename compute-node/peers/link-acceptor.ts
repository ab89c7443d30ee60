/** What a server needs to accept links on behalf of a compute node. */
import type { Logger } from '../../src/adapters/logger.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from './messages.ts';

export interface LinkAcceptor {
  /** This compute node's incarnation. */
  readonly incarnation: string;
  readonly secret: () => Promise<string>;
  readonly serve: (channel: PeerChannel<FromPrimary, ToPrimary>) => void;
  readonly logger: Logger;
}
