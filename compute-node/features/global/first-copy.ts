/**
 * The first copy of a global volume: the primary region streams every page of one state, and the secondary
 * region bulk-loads them into a new volume.
 *
 * Invariants
 * 1. The pages stay exactly as they are, including the header and those beyond the database's end, because
 *    later records are deltas on those bytes.
 * 2. The new volume has its mode before its name, and its blocks with it, so no client can write to it or evade a block.
 *    The mode of a clone's copy also hides what the clone hides.
 */
import { closing, deferred } from '../../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import { DEFAULT_MODE } from '../../../src/register/mode.ts';
import { NO_RESTRICTIONS } from '../../../src/register/tenant.ts';
import type { BulkLoad } from '../../bulk-load/api.ts';
import { READER_EXPIRY_MS } from '../../log/write/io/floor-keeper.ts';
import { modeWithOrigin, readCloneOrigin } from '../../timelines/origin.ts';
import { RetainedState } from '../../timelines/retained-state.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import type { PageProgress } from './api.ts';
import { requireRoom } from './capacity.ts';
import { type GlobalContext, requireAddressee, requireAddresses } from './link/context.ts';
import type { RegionLink } from './link/link.ts';
import { headState } from './link/history.ts';
import { logReaderOf } from './log/source.ts';
import { type CopyFrame, FILLERS } from './link/messages.ts';
import { positionAt } from './link/anchors.ts';
import { dataAt } from './link/global-lsns.ts';
import { modeWith } from './link/mode.ts';
import { type Copy, idOf, merged, regionOf } from './link/roster.ts';
import { firstState } from './link/state.ts';
import { successionOf } from './link/tenures.ts';

const FRAME_PAGES = 256;

type Header = Extract<CopyFrame, { kind: 'header' }>;

export async function sendCopy(
  link: RegionLink,
  to: Copy,
  onProgress: (progress: PageProgress) => void,
  signal: AbortSignal,
): Promise<void> {
  const { context, log, name, state } = link;
  const { directory } = context;
  const copy = idOf(to);
  const { lsn, settings } = await link.view(copy, null);
  const joining = {
    ...successionOf(state),
    copy,
    roster: merged(state.roster, [to]),
    data: dataAt(link, lsn),
  };
  const { manifest } = log.past;
  const origin = await readCloneOrigin(directory, manifest);
  const header: Header = {
    ...FILLERS.header,
    ...settings,
    kind: 'header',
    to: to.region,
    from: regionOf(state.copy),
    pair: state.pair,
    state: headState(manifest, lsn),
    lal: directory.cluster.constants.lal,
    windowMs: (await readRetention(directory.registers, namedOf(log))).windowMs,
    ...(origin && { clone: origin.clone }),
    joining,
  };
  const source = await RetainedState.open(context, log, lsn, 'first copy');
  async function* frames(): AsyncGenerator<CopyFrame> {
    yield header;
    const list = await source.all();
    for (let donePages = 0; donePages < list.length; donePages += FRAME_PAGES) {
      if (signal.aborted) throw new TidemarkError('INTERRUPTED', 'the first copy was interrupted');
      onProgress({ donePages, totalPages: list.length });
      const written = (await source.read(list.slice(donePages, FRAME_PAGES))).filter(
        ({ data }) => data.length > 0,
      );
      yield {
        kind: 'pages',
        pages: written.map(({ page }) => page),
        bytes: Buffer.concat(written.map(({ data }) => data)),
      };
    }
    onProgress({ donePages: list.length, totalPages: list.length });
    const { blockReads, blockWrites, blockReason } = directory.tenants.known(name) ?? NO_RESTRICTIONS;
    const blocks = { blockReads, blockWrites, blockReason };
    yield { kind: 'end', ...((blockReads || blockWrites) && { blocks }) };
  }
  // Hold the GC horizon here: the other region pulls the log from this state once its copy is complete.
  const hold = (): void => log.past.holdReadPoint(logReaderOf(copy), lsn, READER_EXPIRY_MS);
  const holding = context.timers.every(READER_EXPIRY_MS / 3, hold);
  hold();
  await using _source = closing(source);
  using _ = deferred(() => holding.cancel());
  await context.regions.upload(to.region, name, frames());
}

/** Bulk-loads the first copy, and discards it on any failure. Rejects with VOLUME_EXISTS if the name is taken. */
export async function receiveCopy(
  context: GlobalContext,
  name: string,
  frames: AsyncIterable<CopyFrame>,
  signal?: AbortSignal,
): Promise<void> {
  let load: BulkLoad | null = null;
  let header: Header | null = null;
  let lastPage = 0;
  // A sender that has disconnected assumes that the copy failed, so the volume must not get its name.
  signal?.addEventListener('abort', () => void load?.abort(), { once: true });
  try {
    for await (const frame of frames) {
      if (frame.kind === 'header' && load === null) {
        header = frame;
        load = await beginLoad(context, name, frame);
      } else if (frame.kind === 'pages' && load !== null) {
        for (const [index, page] of frame.pages.entries()) {
          if (page <= lastPage) throw malformed();
          await load.write(
            page,
            frame.bytes.subarray(index * PAGE_SIZE_BYTES, (index + 1) * PAGE_SIZE_BYTES),
          );
          lastPage = page;
        }
      } else if (frame.kind === 'end' && load !== null) {
        // Other copies may have arrived since the sender's `prepare` request.
        await requireRoom(context, name);
        await load.finish(Math.max(1, lastPage), frame.blocks);
        for (const listener of context.listeners) listener.onChanged?.(name);
        context.logger.log('info', 'received the first copy of a global volume', {
          name,
          region: header?.from,
        });
        return;
      } else break;
    }
    throw malformed();
  } catch (error) {
    await load?.abort();
    if (!isTidemarkError(error, 'VOLUME_EXISTS')) throw error;
    throw nameTaken(name, header?.to ?? '');
  }
}

export function nameTaken(name: string, region: string): TidemarkError {
  return new TidemarkError(
    'VOLUME_EXISTS',
    `region '${region}' already has a volume '${name}', and it is not empty`,
    {
      nextStep:
        'The copy needs the same name. Drop that volume there; clone it first to keep its data. If it is an earlier copy, run `tidemark global detach` there first.',
    },
  );
}

async function beginLoad(context: GlobalContext, name: string, header: Header): Promise<BulkLoad> {
  const { directory, regions, modes, bulkLoader } = context;
  const { to, from, pair, state, foreignKeys, windowMs, clone, joining } = header;
  requireAddressee(regions, to);
  requireAddresses(regions, [from]);
  if (header.lal !== directory.cluster.constants.lal)
    throw new TidemarkError('UNSUPPORTED', 'the two clusters have different LSN allocation limits');
  const { data, ...roles } = joining;
  // Both LSNs show the same data. `data` needs an anchor too, because a backtrack's target is sent as its last
  // visible record.
  const anchors = [data, { ...state, copy: roles.primary }].map((other) => ({
    ...positionAt(BULK_LOADED_LSN, other),
    length: 0,
  }));
  const first = firstState({ ...roles, pair, phase: 'secondary', anchors });
  const base = clone === undefined ? DEFAULT_MODE : modeWithOrigin(context, { remoteClone: clone });
  return bulkLoader.open(name, {
    foreignKeys,
    windowMs,
    mode: modes.withId(modeWith(name, base, first)),
  });
}

function malformed(): TidemarkError {
  return badRequest('the first copy is incomplete or out of order');
}
