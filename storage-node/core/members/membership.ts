/**
 * Adds segments to this node and removes them. The committed manifest determines a PG's hosts: its members
 * and its incoming members.
 *
 * Under a PG's first configuration, segments start empty, so a record that one lacks was never there. A
 * segment that joins under a later configuration must copy the history before its missing records prove
 * anything (hydration.ts).
 *
 * A node that a committed manifest removes as a host deletes the data in the background. It keeps a tombstone
 * with its promise and the configuration that removed it. A message with that configuration or an older one
 * comes from an outdated sender, which must not find a blank segment that claims it never held anything.
 *
 * Invariants
 * 1. Only a committed manifest that extends the installed one opens an epoch in a segment or ends the
 *    segment. (A fence or a bulk load can create a segment that has no manifest yet.)
 * 2. A tombstone is durable before the first entry is deleted.
 */
import { tryOr } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { KvRange } from '../../../src/env/env.ts';
import { compareEpochs, formatEpoch } from '../../../src/log/epoch.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { FIRST_CONFIG_VERSION, type ManifestValue } from '../../../src/register/values.ts';
import { isBaseSufficient, isNeededAsBase } from './bases.ts';
import type { NodeContext } from '../segment/context.ts';
import type { DurableOp } from '../api/effects.ts';
import { InstalledManifest } from '../segment/installed-manifest.ts';
import type { NonMember } from '../segment/non-member.ts';
import { compareManifests, configOf, hostsOf, whyNotExtends } from '../segment/manifests.ts';
import { type Portion, type Coroutine, readPortion, writeStore } from '../api/coroutine.ts';
import { droppedRefusal, refusal } from '../api/refusals.ts';
import { Segment } from '../segment/segment.ts';

/** The flags of a plain tombstone, which is final for its configuration. */
const LEFT = { isBase: false, isDropped: false };
/** Space is reclaimed in ranges of this size, because the store rewrites a range in one operation. */
const RECLAIM_BYTES = 16 * MIB;
/** Smaller amounts are left to the store's own compaction or to a purge, because a reclaim costs a flush. */
const LEAST_RECLAIM_BYTES = 1 * MIB;
/** The number of entries deleted in one step. */
const REMOVE_BATCH = 64;

/**
 * Returns the active segment for a request with `configVersion`, creating or reactivating it if necessary.
 * Appends the operations to persist to `ops`.
 */
export function openSegment(
  ctx: NodeContext,
  volume: Segment['volume'],
  pg: Segment['pg'],
  configVersion: number,
  ops: DurableOp[],
): Segment {
  const inForce = ctx.segments.get(volume, pg);
  if (inForce !== null) return inForce;
  const known = ctx.segments.known(volume, pg);
  const segment = known ?? addSegment(ctx, volume, pg);
  if (known !== null) ops.push(...segment.rejoin());
  const isBorn = known === null && configVersion <= FIRST_CONFIG_VERSION;
  if (!isBorn) ops.push(...segment.hydrate(freshHydrationId(ctx)));
  return segment;
}

/**
 * Restarts hydration if the node is a newcomer under `configVersion` and the segment has an older
 * configuration. The segment then missed its own removal, or the rollback of the change that added it. It was
 * not sent the writes in between, so its missing records prove nothing, as for any newcomer.
 */
export function rejoin(ctx: NodeContext, segment: Segment, configVersion: number): DurableOp[] {
  if (segment.manifest === null || segment.configVersion >= configVersion) return [];
  return segment.hydrate(freshHydrationId(ctx));
}

/**
 * Returns a refusal if a message with `configVersion` addresses a segment that has left this node. Returns
 * null if it addresses an active or a new segment.
 */
export function whyLeft(
  ctx: NodeContext,
  volume: Segment['volume'],
  pg: Segment['pg'],
  configVersion: number,
): Refusal | null {
  const known = ctx.segments.known(volume, pg);
  if (known?.left?.isDropped === true) return droppedRefusal(volume);
  if (known === null || known.left === null || configVersion > known.left.configVersion) return null;
  const { configVersion: leftBy } = known.left;
  return refusal(
    'STALE_CONFIG',
    `${known.name} was removed from this node in configuration ${leftBy}`,
    known.promised,
  );
}

/** Creates a segment. It starts in quarantine if the node may have lost an earlier copy of it. */
export function addSegment(ctx: NodeContext, volume: Segment['volume'], pg: Segment['pg']): Segment {
  const segment = new Segment(volume, pg, ctx.crc32, ctx.limits);
  if (ctx.isSuspect) segment.markSuspect();
  ctx.segments.put(segment);
  return segment;
}

export function freshHydrationId(ctx: NodeContext): string {
  ctx.copies.begun += 1;
  return `${ctx.incarnation}/${ctx.copies.begun}`;
}

/** Installs a committed manifest if it is newer. The caller has checked that it extends the installed one. */
export function installManifest(
  ctx: NodeContext,
  segment: Segment,
  value: ManifestValue,
  bytes: Uint8Array,
): DurableOp[] {
  if (segment.manifest !== null && compareManifests(value, segment.manifest.value) <= 0) return [];
  const before = { scl: segment.scl, quarantined: segment.isQuarantined };
  const config = configOf(value, segment.pg);
  const isNewcomer = config?.members.includes(ctx.options.nodeId) === false && segment.isInForce;
  const ops = isNewcomer ? rejoin(ctx, segment, config.configVersion) : [];
  ops.push(...segment.install(new InstalledManifest(value, new Uint8Array(bytes), segment.pg)));
  if (lacksSealed(segment)) ops.push(...segment.hydrate(freshHydrationId(ctx)));
  ctx.cache.dropSegment(segment.name);
  ctx.log('info', 'installed a manifest', {
    segment: segment.name,
    epoch: formatEpoch(value.epoch),
    runs: value.runs.length,
    sclBefore: before.scl,
    scl: segment.scl,
    quarantined: segment.isQuarantined,
  });
  return ops;
}

/**
 * Returns whether runs were sealed that this segment has not coalesced, or coalesced and then lost before a
 * flush. Peers no longer supply those records, and the segment could not distinguish them from cut ones.
 */
export function lacksSealed({ isInForce, quarantine, hydration, coalesced, sealedTail }: Segment): boolean {
  if (!isInForce || coalesced >= sealedTail || quarantine?.kind === 'conflict') return false;
  if (hydration === null || hydration.isCopied) return true;
  return hydration.throughLsn !== null && hydration.throughLsn < sealedTail;
}

/**
 * Installs a peer's manifest if it is newer, is not below the promise and extends ours. Leaves the PG if the
 * manifest excludes this node.
 */
export function adoptManifest(
  ctx: NodeContext,
  segment: Segment,
  peer: NodeId,
  bytes: Uint8Array,
): DurableOp[] {
  const known = segment.manifest;
  if (known !== null && sameBytes(known.bytes, bytes)) return [];
  // A base does not follow the volume. It gets a newer manifest only together with newer pages.
  if (known !== null && !segment.isInForce && segment.isHydrated) return [];
  const manifest = readManifest(bytes);
  if (manifest === null || manifest.volume !== segment.volume) return [];
  if (segment.isInForce && compareEpochs(manifest.epoch, segment.promised) < 0) return [];
  if (known !== null) {
    if (compareManifests(manifest, known.value) <= 0) return [];
    const fault = whyNotExtends(known.value, manifest, segment);
    if (fault !== null) {
      ctx.log('error', 'a peer has a manifest that does not extend the local one', {
        segment: segment.name,
        peer,
        fault,
      });
      return [];
    }
  }
  if (leaveIfNoHost(ctx, segment, manifest)) return [];
  const ops = installManifest(ctx, segment, manifest, bytes);
  ctx.releaseHeld();
  return ops;
}

/** Decodes a peer's manifest. Returns null if it is unreadable. */
export function readManifest(bytes: Uint8Array): ManifestValue | null {
  return tryOr(() => decodeManifest(bytes), null);
}

/** Leaves the PG if the committed manifest does not list this node as a host. Returns whether it left. */
export function leaveIfNoHost(ctx: NodeContext, segment: Segment, manifest: ManifestValue): boolean {
  if (!segment.isInForce || hostsOf(manifest, segment.pg).includes(ctx.options.nodeId)) return false;
  const config = configOf(manifest, segment.pg);
  if (config === null) return false;
  if (isNeededAsBase(ctx, segment)) {
    ctx.log('info', 'a segment was moved off this node; keeping it as a base for clones', {
      segment: segment.name,
    });
    ctx.persist(segment.leave({ ...LEFT, configVersion: config.configVersion, isBase: true }), []);
  } else {
    replaceWithTombstone(ctx, segment, { ...LEFT, configVersion: config.configVersion });
  }
  ctx.releaseHeld();
  return true;
}

/** Replaces a segment that is no longer needed with a tombstone. Its data is deleted later. */
export function replaceWithTombstone(ctx: NodeContext, segment: Segment, left: NonMember): void {
  const { configVersion } = left;
  ctx.log('info', 'a segment was moved off this node; deleting it', { segment: segment.name, configVersion });
  const { tombstone, ops } = segment.replaceWithTombstone(left);
  ctx.segments.put(tombstone);
  ctx.cache.dropSegment(segment.name);
  ctx.persist(ops, []);
}

/** Deletes the data behind a tombstone. */
export function* removeData(ctx: NodeContext, tombstone: Segment): Coroutine<void> {
  tombstone.beginRemoval();
  let bytes = 0;
  for (const range of tombstone.keys.all()) {
    let from = range.gte;
    let unreclaimedBytes = 0;
    let rest: KvRange | null = range;
    while (rest !== null) {
      const portion: Portion = yield* readPortion(rest, REMOVE_BATCH, 1 * MIB);
      if (ctx.segments.known(tombstone.volume, tombstone.pg) !== tombstone || tombstone.left === null) return;
      yield* writeStore(portion.entries.map(({ key }) => ({ type: 'del', key })));
      bytes += portion.bytes;
      unreclaimedBytes += portion.bytes;
      rest = portion.rest;
      if (unreclaimedBytes < (rest === null ? LEAST_RECLAIM_BYTES : RECLAIM_BYTES)) continue;
      const lt: Uint8Array = rest?.gte ?? range.lt;
      ctx.emit({ kind: 'reclaim', ranges: [{ gte: from, lt }] });
      from = lt;
      unreclaimedBytes = 0;
    }
  }
  ctx.segments.deletions += 1;
  ctx.log('info', 'deleted the data of a moved segment', { segment: tombstone.name, bytes });
}

/** Creates the bases that local clones lack, and removes those that no clone needs any more. */
export function keepBases(ctx: NodeContext): void {
  for (const name of ctx.segments.clones.takeAffected()) {
    const known = ctx.segments.named(name);
    if (known?.isInForce === true) continue;
    const wanted = ctx.segments.clones.neededOf(name);
    if (wanted === null) {
      if (known?.left?.isBase === true)
        replaceWithTombstone(ctx, known, { ...LEFT, configVersion: known.left.configVersion });
      continue;
    }
    const { volume, pg, throughLsn } = wanted;
    if (known?.left?.isBase === true && known.isHydrated && isBaseSufficient(known, wanted)) continue;
    // The clone that depends on this base was dropped too, but this node has not learned that yet.
    if (known?.left?.isDropped === true) continue;
    // A newcomer that left the PG after its copy can no longer catch up by gossip, so it copies again.
    if (known?.hydration?.isCopied === false) continue;
    const base = known?.left?.isBase === true ? known : addSegment(ctx, volume, pg);
    const ops = base.leave({ ...LEFT, configVersion: known?.left?.configVersion ?? 0, isBase: true });
    ctx.persist([...ops, ...base.hydrate(freshHydrationId(ctx))], []);
    ctx.log('info', 'copying a base segment for clones', { segment: base.name, throughLsn });
  }
}
