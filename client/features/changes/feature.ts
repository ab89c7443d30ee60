/** `client.changes()`, and the reader of a change stream from a remote compute node. */
import { setMaxListeners } from 'node:events';
import { refuseUnknownOptions } from '../../../src/base/unknown-names.ts';
import { clientClosed } from '../../streams.ts';
import type { Client } from '../../types.ts';
import { changeEvents } from './events.ts';
import type { ChangeEvent, ChangesOptions } from './types.ts';
import type { ClientFeature, ClientParts } from '../../feature.ts';

declare module '../../client.ts' {
  interface InProcessClient extends Pick<Client, 'changes'> {}
}

export const changesFeature: ClientFeature = {
  name: 'changes',
  needs: [],
  methods: (client) => ({ changes: (options = {}) => changes(client, options) }),
};

function changes(client: ClientParts, options: ChangesOptions): AsyncIterableIterator<ChangeEvent> {
  const { from, snapshot, table = [], net, signal } = options;
  const open = async () => {
    if (client.isClosed()) throw clientClosed();
    refuseUnknownOptions('changes()', options, {
      from: true,
      snapshot: true,
      table: true,
      net: true,
      signal: true,
    });
    return (await client.node()).features.changes.open(client.volume(), {
      from,
      snapshot,
      tables: [table].flat(),
      net,
    });
  };
  // Each stream adds a listener, and a compute node allows more streams than Node.js expects listeners.
  setMaxListeners(0, client.closeSignal());
  return changeEvents(open, [client.closeSignal(), ...(signal === undefined ? [] : [signal])]);
}
