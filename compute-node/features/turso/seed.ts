/** Creates a database from a seed whose timestamp only the backup still has. */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { tenantOf } from '../../../src/register/tenant.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { withRebuilt } from '../backup/restore/rebuild.ts';
import { originsIn, readAncestry } from '../../timelines/origin.ts';
import { lookUpAgain } from '../../timelines/same-tenant.ts';
import type { RouteContext } from '../../server/admin/route.ts';
import { installRestored } from '../backup/server/install.ts';

interface Seed {
  /** VOLUME@WHEN. */
  readonly source: string;
  readonly name: string;
  readonly maxBytes?: number | null | undefined;
}

/**
 * Takes over from a clone that passed the checks of roles and blocks, and then failed with `refusal`. It reads only the
 * backups of the source's present tenant, because the client's role says nothing about an earlier one.
 */
export async function seedFromBackup(
  { node, request, newTenant, signal: revoked }: RouteContext,
  { source, name, maxBytes }: Seed,
  refusal: unknown,
): Promise<{ readonly volume: string }> {
  if (!isTidemarkError(refusal) || !['GONE', 'BEFORE_CREATION'].includes(refusal.code)) throw refusal;
  const { directory } = node;
  const { backup } = node.features;
  const refused = (nextStep: string): TidemarkError =>
    new TidemarkError(refusal.code, refusal.message, {
      nextStep: `${refusal.nextStep ?? ''} ${nextStep}`.trim(),
    });
  if (backup === null) throw refused('With --backup, a seed can also come from the backup.');
  const from = splitPointInTime(source);
  const named = await directory.lookup(from.name);
  if (named === null) throw refusal;
  // The volumes before a masked one may have had the original values.
  const { isMasked } = await readAncestry(originsIn(directory), named.volume);
  const owner = { volume: named.volume, tenantId: isMasked === true ? null : tenantOf(named).id };
  const hasCaughtUp = await backup.volumes.catchUpToRestore(from.name);

  const closing = new AbortController();
  const signal = AbortSignal.any([closing.signal, revoked]);
  const abort = (): void => closing.abort();
  const { socket } = request;
  socket.once('close', abort);
  if (socket.destroyed) abort();
  const restore = async (): Promise<unknown> =>
    withRebuilt(
      {
        ...(await backup.destination.rebuildOf({ ...from, id: null, owner, hasCaughtUp }, signal)),
        nowMicros: node.clock.now().wallMicros,
      },
      async (rebuilt, pages) => {
        await lookUpAgain(directory, named);
        await node.blocks.require(from.name, 'read');
        const limit =
          maxBytes === undefined ? (await directory.settings.read(named.volume)).maxBytes : maxBytes;
        const restored = { ...rebuilt, maxBytes: limit ?? null };
        return installRestored(node, { name, existing: null, signal, newTenant }, restored, pages, () => {});
      },
    );
  try {
    await backup.destination.queueSeed(restore);
  } catch (error) {
    if (isTidemarkError(error, 'BACKUP_BEHIND'))
      throw refused('The backup has not reached that time: see `tidemark backup status`.');
    if (!isTidemarkError(error, 'NO_BACKUP')) throw error;
    throw refused('The backup does not have that time either: see `tidemark backup list`.');
  } finally {
    socket.off('close', abort);
  }
  return { volume: (await node.tenant(name)).id };
}
