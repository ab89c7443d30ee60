import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';

/** The client of a storage node that never responds. It opens no socket. */
export function absentClient(nodeId: NodeId): StorageNodeClient {
  const error = new TidemarkError('UNAVAILABLE', `storage node ${nodeId} is absent`);
  const send = (): never => {
    throw error;
  };
  return {
    nodeId,
    call: () => Promise.reject(error),
    openStream: () => ({ isUp: false, send, close: () => {} }),
    close: () => {},
  };
}
