/**
 * Scrubs the stored log below the coalesced LSN. This node rarely needs that log, but lagging peers do until
 * its runs are sealed. Unreadable chunks, and records missing between two chunks, are pulled again from any
 * peer that has them.
 *
 * (Chunks above `coalesced` are in memory. Startup detects their loss through the SCL.)
 */
import { isTidemarkError, tryOr } from '../../../src/base/errors.ts';
import type { KvOp } from '../../../src/env/env.ts';
import { type PackedBoxcar, unpackBoxcar } from '../../../src/log/codec.ts';
import { type Lsn, NO_LSN, type NodeId } from '../../../src/log/lsn.ts';
import { LOG_FINDING } from '../../../src/messages/scrub.ts';
import { admits } from '../../../src/timeline/visibility.ts';
import type { NodeContext } from '../segment/context.ts';
import { trailingLsn } from '../api/keys.ts';
import { peersOf } from '../segment/manifests.ts';
import { callPeer, type Entries, type Coroutine, readRange, writeStore } from '../api/coroutine.ts';
import type { Segment } from '../segment/segment.ts';

/** A chunk is a boxcar: 1 MiB at most. */
const CHUNKS_PER_STEP = 8;
/** The most replies pulled for one hole. A longer hole is not worth repairing. */
const MAX_PULLS = 16;

export class LogWalk {
  readonly #segment: Segment;
  /** The coalesced LSN when the walk was planned. The walk ends there, however fast the log grows. */
  readonly #throughLsn: Lsn;
  /** The end of the last readable chunk. It is null at first, as earlier chunks may have been collected. */
  #before: Lsn | null = null;
  #nextLsn: Lsn = NO_LSN;

  constructor(segment: Segment) {
    this.#segment = segment;
    this.#throughLsn = segment.coalesced;
  }

  /** Checks and repairs the next few chunks. Returns the findings, or null at the end of the walk. */
  *step(ctx: NodeContext): Coroutine<readonly string[] | null> {
    const segment = this.#segment;
    const throughLsn = this.#throughLsn;
    this.#nextLsn = Math.max(this.#nextLsn, segment.sealedTail) as Lsn;
    if (this.#nextLsn >= throughLsn) return null;
    const chunks = yield* readRange({
      ...segment.keys.chunksAfter(this.#nextLsn, throughLsn),
      limit: CHUNKS_PER_STEP,
    });
    if (chunks.length === 0) return null;
    const findings: string[] = [];
    for (const chunk of chunks) findings.push(...(yield* this.#check(ctx, chunk)));
    this.#nextLsn = trailingLsn(chunks[chunks.length - 1]?.key as Uint8Array);
    return findings;
  }

  *#check(ctx: NodeContext, { key, value }: Entries[number]): Coroutine<readonly string[]> {
    const endLsn = trailingLsn(key);
    const boxcar = decoded(ctx, value);
    // Chunks that were collected or sealed since the last step are not lost.
    const { log, sealedTail } = this.#segment;
    const before = (this.#before ?? NO_LSN) < Math.max(log.collected, sealedTail) ? null : this.#before;
    if (boxcar === null) {
      const isRepaired = yield* this.#pull(ctx, before ?? ((endLsn - 1) as Lsn), endLsn);
      if (isRepaired !== 'not') this.#before = endLsn;
      if (isRepaired === 'under other keys') yield* writeStore([{ type: 'del', key }]);
      return [
        `${LOG_FINDING} ${this.#segment.name} cannot be read up to ${endLsn}${afterwards(isRepaired !== 'not')}`,
      ];
    }
    this.#before = Math.max(endLsn, before ?? NO_LSN) as Lsn;
    const { prevLsn } = boxcar.records;
    if (before === null || prevLsn <= before) return [];
    const isRepaired = (yield* this.#pull(ctx, before, prevLsn)) !== 'not';
    return [
      `${LOG_FINDING} ${this.#segment.name} is missing records up to ${prevLsn}${afterwards(isRepaired)}`,
    ];
  }

  /** Pulls (afterLsn, throughLsn] from the first peer that has it. */
  *#pull(
    ctx: NodeContext,
    afterLsn: Lsn,
    throughLsn: Lsn,
  ): Coroutine<'not' | 'under its key' | 'under other keys'> {
    const { manifest, pg } = this.#segment;
    if (manifest === null) return 'not';
    for (const peer of peersOf(manifest.value, pg, ctx.options.nodeId)) {
      const ops: KvOp[] = [];
      let reached = afterLsn;
      for (let pulls = 0; pulls < MAX_PULLS && reached < throughLsn; pulls += 1) {
        const boxcars = yield* this.#request(ctx, peer, reached, throughLsn);
        const before = reached;
        for (const bytes of boxcars) {
          if (reached >= throughLsn) break;
          const records = this.#admitted(ctx, bytes)?.records;
          if (records === undefined || records.prevLsn > reached) break;
          const { lastLsn } = records;
          ops.push({ type: 'put', key: this.#segment.keys.chunk(lastLsn), value: new Uint8Array(bytes) });
          reached = Math.max(reached, lastLsn) as Lsn;
        }
        if (reached === before) break;
      }
      if (reached < throughLsn) continue;
      yield* writeStore(ops);
      return reached === throughLsn ? 'under its key' : 'under other keys';
    }
    return 'not';
  }

  *#request(
    ctx: NodeContext,
    peer: NodeId,
    afterLsn: Lsn,
    throughLsn: Lsn,
  ): Coroutine<readonly Uint8Array[]> {
    const { volume, pg, scl, vdl, tail, configVersion } = this.#segment;
    const { clusterId, limits } = ctx;
    const body = {
      clusterId,
      volume,
      pg,
      afterLsn,
      throughLsn,
      maxBytes: limits.gossipReplyBytes,
      scl,
      vdl,
      tail,
      configVersion,
    };
    try {
      const reply = yield* callPeer(peer, { method: 'pullRecords', body });
      return reply.method === 'pullRecords' ? reply.body.boxcars : [];
    } catch (error) {
      if (isTidemarkError(error, 'UNAVAILABLE')) return [];
      throw error;
    }
  }

  /** Decodes a peer's boxcar if it belongs to this segment and all its records exist and are coalesced. */
  #admitted(ctx: NodeContext, bytes: Uint8Array): PackedBoxcar | null {
    const { volume, pg, manifest, coalesced } = this.#segment;
    const boxcar = decoded(ctx, bytes);
    if (boxcar === null || manifest === null || boxcar.volume !== volume || boxcar.pg !== pg) return null;
    for (const { lsn } of boxcar.records)
      if (lsn > coalesced || !admits(manifest.value.runs, lsn, boxcar.birthEpoch)) return null;
    return boxcar;
  }
}

function decoded(ctx: NodeContext, bytes: Uint8Array): PackedBoxcar | null {
  return tryOr(() => unpackBoxcar(bytes, ctx.crc32), null);
}

function afterwards(isRepaired: boolean): string {
  return isRepaired ? ': fetched again from a peer' : ', and no peer has the missing records';
}
