/**
 * Handles dropped volumes. The retention register records a drop permanently, and the volume is never written
 * again. No writer's heartbeat will announce the drop, so compute nodes send `reportRetention` until no storage
 * node has any of the volume left.
 *
 * While clones depend on a dropped volume, its segments stay for their pins and accept no new records. They
 * can still move to other nodes. Once the last pin is gone, nothing can be read and no pin can be added. A
 * tombstone then replaces each segment, and the data is deleted afterwards.
 *
 * Invariants
 * 1. Data is deleted only on a committed retention value that is marked dropped *and* has no pins.
 * 2. A node that knows of the drop never acknowledges anything to the volume's writer again. Once three of six
 *    nodes know, the writer has no quorum.
 */
import { isTidemarkError, tryOr } from '../../../src/base/errors.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import { decodeRetention } from '../../../src/register/codec.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import type { NodeContext, Request } from '../segment/context.ts';
import { replaceWithTombstone } from './membership.ts';
import { droppedRefusal, refusal, refusalOf, refuse } from '../api/refusals.ts';
import type { Segment } from '../segment/segment.ts';

/** Returns whether the volume is dropped and its last clone is gone. */
export function isOver({ dropped, pins }: Pick<RetentionValue, 'dropped' | 'pins'>): boolean {
  return dropped && pins.length === 0;
}

/** Returns a refusal if this node knows that the volume was dropped, and null otherwise. */
export function whyDropped(ctx: NodeContext, volume: VolumeId): Refusal | null {
  const isDropped = ctx.segments.knownOf(volume).some((segment) => segment.isDropped);
  return isDropped || ctx.leases.droppedAtMs.has(volume) ? droppedRefusal(volume) : null;
}

/**
 * Returns whether an install with this retention value comes from a compute node that knows of the drop, and
 * only changes the members. It opens nothing for a writer, because appends and heartbeats stay refused.
 */
export function movesDropped(retention: Uint8Array): boolean {
  const value = retention.length === 0 ? null : tryOr(() => decodeRetention(retention), null);
  return value?.dropped === true && !isOver(value);
}

export function onReportRetention(ctx: NodeContext, { to, body }: Request<'reportRetention'>): void {
  let retention: RetentionValue;
  try {
    retention = decodeRetention(body.retention);
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    ctx.reply(to, refuse({ method: 'reportRetention', body }, refusalOf(error), ctx));
    return;
  }
  if (retention.volume !== body.volume) {
    const because = refusal(
      'BAD_REQUEST',
      `received a retention value of ${retention.volume} for volume ${body.volume}`,
    );
    ctx.reply(to, refuse({ method: 'reportRetention', body }, because, ctx));
    return;
  }
  const bytes = new Uint8Array(body.retention);
  const { monotonicMs } = ctx.now;
  if (retention.dropped && ctx.segments.knownOf(body.volume).length === 0)
    ctx.leases.droppedAtMs.set(body.volume, monotonicMs);
  for (const segment of ctx.segments.knownOf(body.volume)) {
    if (segment.left !== null && !segment.left.isBase) continue;
    ctx.persist(segment.learnRetention(retention, bytes), []);
    if (segment.retention !== null && isOver(segment.retention)) discardSegment(ctx, segment);
  }
  ctx.releaseHeld();
  const kept = ctx.segments.knownOf(body.volume).filter(({ left }) => left === null || left.isBase);
  const isUnleased = ctx.leases.heldUntilMs(body.volume, NO_EPOCH) <= monotonicMs;
  const reply = {
    method: 'reportRetention',
    body: { segments: kept.length, isUnleased, refusal: null },
  } as const;
  ctx.persist([], [{ to, reply }]);
}

/** Discards a dropped segment. The caller's proof is a committed retention value or a peer's tombstone. */
export function discardSegment(ctx: NodeContext, segment: Segment): void {
  ctx.log('info', 'the volume was dropped and no clone needs it', { segment: segment.name });
  replaceWithTombstone(ctx, segment, {
    configVersion: segment.configVersion,
    isBase: false,
    isDropped: true,
  });
}
