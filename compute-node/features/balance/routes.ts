/** The admin routes with which compute nodes balance their load. */
import * as v from 'valibot';
import { text } from '../../server/admin/body.ts';
import { route } from '../../server/admin/route.ts';

const LOAD = 'must be a number, at least 0';
const load = v.pipe(v.number(LOAD), v.finite(LOAD), v.minValue(0, LOAD));

export const LOAD_ROUTES = {
  'GET /-/load': route({
    what: 'returns the load of this compute node',
    need: { cluster: 'read' },
    handle: ({ node }) => node.features.balance.own,
  }),
  'POST /-/load': route({
    what: 'asks it to take a volume, for balancing',
    need: { cluster: 'admin' },
    body: v.object({ name: text, load, label: v.nullable(text), fromLoad: load, meanLoad: load }),
    audit: false,
    handle: async ({ node, body }) => {
      const isAccepted = node.features.balance.consider(body);
      // The response promises that a thread is ready for the volume.
      if (isAccepted) await node.whenThreadReady();
      return { isAccepted };
    },
  }),
};
