/** The admin routes that list, create, drop, configure and fail over volumes. */
import * as v from 'valibot';
import { type PageEnd, readChoice, readPageRequest, VOLUME_ORDERS } from '../../../src/access/paging.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { PURPOSES } from '../../../src/register/purpose.ts';
import type { SqlSettings } from '../../../src/register/settings.ts';
import type { VolumeSummary } from '../../timelines/listing/volume-list.ts';
import { createUnlessOwn } from '../../volumes/own-names.ts';
import { readableVolumes, type TreePage } from '../../timelines/volume-tree.ts';
import type { CatalogEntry } from '../../volumes/catalog.ts';
import { requireVolume } from '../access/require.ts';
import { count, flag, maxSize, text } from './body.ts';
import { type RouteContext, route } from './route.ts';

const SETTINGS = {
  foreignKeys: v.optional(flag),
  concurrentTransactions: v.optional(flag),
  maxBytes: maxSize,
} satisfies Record<keyof SqlSettings, unknown>;
const PAGES = 'must be a whole number of pages, at least 1';
const NEW_VOLUME = {
  name: text,
  pgPages: v.optional(v.pipe(v.number(PAGES), v.integer(PAGES), v.minValue(1, PAGES))),
  ...SETTINGS,
};

/** A reader must not be able to close a volume that others have long been using. */
const MAX_VISIT_MS = 60_000;

export const VOLUME_ROUTES = {
  'GET /-/volumes': route({
    what: 'lists the volumes that the token may read',
    need: { anyToken: true },
    handle: listVolumes,
  }),
  'GET /-/tree': route({
    what: 'lists those volumes with their parents',
    need: { anyToken: true },
    forward: 'primary',
    handle: async ({
      node,
      client: { grants },
      search,
    }): Promise<Pick<TreePage, 'volumes'> & Partial<PageEnd>> => {
      const request = readPageRequest(search, { filters: ['sizes'] });
      const isReadable = await node.copies.readable(grants);
      if (request === null) return { volumes: readableVolumes(await node.timelines.volumes(), isReadable) };
      const hasSizes = readChoice(search, 'sizes', ['true', 'false']) !== 'false';
      return node.timelines.volumePage(request, { isReadable, hasSizes });
    },
  }),
  'POST /-/volumes': route({
    what: 'creates a volume',
    need: { body: { name: 'admin' } },
    body: v.object(NEW_VOLUME),
    status: 201,
    handle: ({ node, body: { name, ...settings }, newTenant: tenant }) =>
      createUnlessOwn({ node, name }, () => node.createVolume(name, { ...settings, tenant })),
  }),
  'DELETE /-/volumes/NAME': route({
    what: 'drops the volume',
    need: { volume: 'admin' },
    query: ['force', 'skip-backup', 'volume'],
    forward: 'primary',
    handle: async ({ node, name, search }) => {
      const dropped = await node.timelines.drop(name, {
        force: search.get('force') === 'true',
        skipBackup: search.get('skip-backup') === 'true',
        volume: search.get('volume') ?? undefined,
      });
      await node.timelines.dropLeftoverCopies();
      return dropped;
    },
  }),
  'POST /-/volumes/NAME/dropped': route({
    what: 'closes a volume that another compute node has dropped',
    need: { cluster: 'admin' },
    body: v.object({ volume: text }),
    handle: async ({ node, name, body }) => {
      await node.timelines.closeDropped(name, body.volume as VolumeId);
      return {};
    },
  }),
  'GET /-/volumes/NAME/settings': route({
    what: 'returns the volume settings',
    need: { volume: 'read' },
    present: true,
    forward: 'primary',
    handle: ({ node, name }) => node.timelines.settings(name),
  }),
  'PUT /-/volumes/NAME/settings': route({
    what: 'changes the volume settings; the maximum size requires `admin`',
    need: { volume: 'schema' },
    present: true,
    body: v.object(SETTINGS),
    handle: async ({ node, client, name, body }) => {
      if (body.maxBytes !== undefined) {
        requireVolume(client, 'admin', name);
        await node.copies.require(client.grants, name, 'admin');
      }
      return node.timelines.changeSettings(name, body, client.tenant);
    },
  }),
  // Another compute node sends this request after it has changed the settings.
  'POST /-/volumes/NAME/settings': route({
    what: 'reloads the volume settings',
    need: { volume: 'schema' },
    present: true,
    handle: async ({ node, name }) => {
      await node.timelines.followSettings(name);
      return {};
    },
  }),
  'POST /-/volumes/NAME/close': route({
    what: 'closes the volume if it was just opened and is unused',
    need: { volume: 'read' },
    present: true,
    body: v.object({ openedWithinMs: count }),
    forward: 'primary',
    audit: false,
    handle: ({ node, name, body }) => node.closeVisited(name, Math.min(body.openedWithinMs, MAX_VISIT_MS)),
  }),
  'POST /-/volumes/NAME/failover': route({
    what: 'makes another compute node the primary',
    need: { volume: 'admin' },
    body: v.object({ to: v.optional(v.string('must be the id of a compute node')) }),
    forward: 'primary',
    handle: ({ node, name, body }) => node.failOver(name, body.to ?? null),
  }),
};

export interface VolumePage extends PageEnd {
  readonly volumes: readonly (VolumeSummary & { readonly url: string })[];
}

async function listVolumes(
  context: RouteContext,
): Promise<VolumePage | { readonly volumes: readonly CatalogEntry[] }> {
  const { node, client, search } = context;
  const isReadable = await node.copies.readable(client.grants);
  const request = readPageRequest(search, { orders: VOLUME_ORDERS, filters: ['purpose', 'restricted'] });
  if (request === null) return { volumes: (await node.volumes()).filter(({ name }) => isReadable(name)) };
  const { volumes, ...end } = await node.volumeList.page(request, {
    isReadable,
    purpose: readChoice(search, 'purpose', PURPOSES),
    isRestricted: readChoice(search, 'restricted', ['true']) !== null,
  });
  return {
    volumes: volumes.map((volume) => ({ ...volume, url: context.volumeUrl(volume.name) })),
    ...end,
  };
}
