/** Connects the meter to the cluster: whose volume ran a batch, when a size changes, and what a fold must know. */
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Mtr } from '../../../../src/log/record.ts';
import { isOfTenant, tenantOf } from '../../../../src/register/tenant.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import type { AdministeredLog, SubmittedSpan } from '../../../log/volume-log.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import type { FoldFacts } from './ledgers.ts';
import type { UsageMeter } from './meter.ts';
import type { DatabaseSizes } from '../../../timelines/listing/sizes.ts';
import type { TenantKey } from './steps.ts';
import { readMedianTime } from '../../../cluster/io/time/storage-times.ts';

export function tenantKeyOf(named: NamedVolume): TenantKey {
  return { name: named.name, tenantId: tenantOf(named).id };
}

/** See `UsageMeterOptions.identify`. Only a name that has changed hands needs a request. */
export async function identifyTenant(
  { directory }: ComputeContext,
  name: string,
  volume: VolumeId | null,
): Promise<VolumeId | null> {
  const listed = directory.listing.names.get(name);
  if (listed?.volume === volume) return tenantOf(listed).id;
  const assumed = directory.tenants.known(name)?.id ?? volume;
  const named = await directory.lookup(name).catch(() => null);
  return named !== null && named.volume === (volume ?? named.volume) ? tenantOf(named).id : assumed;
}

/** Tells the meter of creations, openings, commits that may change a size, and drops. */
export function watchSizes(
  { directory, volumes }: ComputeContext,
  meter: UsageMeter,
  sizes: DatabaseSizes,
): void {
  const noteLog = (log: AdministeredLog, tenantId: VolumeId): void =>
    meter.noteSize({ name: log.name, tenantId }, () => {
      if (log.vdl < log.headLsn && volumes.withId(log.volume)?.log === log) noteLog(log, tenantId);
      return sizes.ofLog(log);
    });
  directory.onNamed((named) => meter.noteSize(tenantKeyOf(named), () => sizes.ofNamed(named)));
  volumes.watch({
    needs: () => false,
    // This follows `onNamed`, and saves its requests.
    onCreated: ({ named, parent = null }) => {
      // The parent may be dropped before the next flush.
      const early = sizes.ofNew(parent).catch(() => null);
      meter.noteSize(tenantKeyOf(named), async () => (await early) ?? sizes.ofNamed(named));
    },
    onReady: ({ log }) => {
      const tenantId = directory.tenants.known(log.name)?.id ?? log.volume;
      const onCommit = (commit: Mtr | SubmittedSpan): void => {
        if ('changes' in commit && !commit.changes.some(({ page }) => page === 1)) return;
        // A restore can give the open volume another tenant.
        const named = directory.listing.names.get(log.name);
        noteLog(log, named?.volume === log.volume ? tenantOf(named).id : tenantId);
      };
      log.onSubmitted(onCommit);
      log.onSpanSubmitted(onCommit);
      noteLog(log, tenantId);
    },
  });
  directory.listing.names.onChange((_name, named, before) => {
    if (before !== null && !isOfTenant(named, tenantOf(before).id)) meter.record(tenantKeyOf(before), null);
  });
}

/** Usage ages by the storage nodes' clocks, so one compute node with a wrong clock expires nothing. */
export async function readFoldFacts(context: ComputeContext): Promise<FoldFacts> {
  const { listing, metadata } = context.directory;
  const reading = readMedianTime(context, metadata.members);
  const [{ earliest: nowMicros }] = await Promise.all([reading, listing.names.refresh()]);
  return { nowMs: Math.floor(nowMicros / 1_000), exists: (tenant) => isListed(context, tenant) };
}

export function isListed({ directory }: ComputeContext, { name, tenantId }: TenantKey): boolean {
  return isOfTenant(directory.listing.names.get(name), tenantId);
}
