/** Reads the clocks of storage nodes, whose median is the cluster's time. */
import { LAST_RESORT, TidemarkError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { NO_VOLUME } from '../../../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../../../src/quorum/quorum.ts';
import type { StorageNodeClients } from '../registers.ts';

const TIMEOUT_MS = 2_000;

export interface TimeSources {
  readonly clients: StorageNodeClients;
}

/** The bounds of a time, in microseconds. */
export interface TimeRange {
  readonly earliest: number;
  readonly latest: number;
}

/** Returns the node's time in microseconds, 0 if its release does not tell it, or null if it does not respond. */
export async function readStorageTime({ clients }: TimeSources, node: NodeId): Promise<number | null> {
  const reply = await clients
    .get(node)
    ?.call('status', { clusterId: '', onlyVolume: NO_VOLUME }, { timeoutMs: TIMEOUT_MS })
    .catch(() => undefined);
  return reply?.refusal === null ? reply.nowMicros : null;
}

/** Returns the median of the nodes' current times. Rejects with NO_QUORUM. */
export async function readMedianTime(sources: TimeSources, nodes: readonly NodeId[]): Promise<TimeRange> {
  const times = await Promise.all(nodes.map((node) => readStorageTime(sources, node)));
  const told = times.flatMap((micros) => (micros ? { earliest: micros, latest: micros } : []));
  if (told.length < WRITE_QUORUM) throw tooFewTimes(told.length);
  return medianOf(told);
}

/** An even number of clocks has two medians. The result spans both, so half of the clocks cannot exclude the true time. */
export function medianOf(ranges: readonly TimeRange[]): TimeRange {
  const sorted = (bound: keyof TimeRange): number[] =>
    ranges.map((range) => range[bound]).sort((a, b) => a - b);
  return {
    earliest: sorted('earliest')[(ranges.length - 1) >> 1] as number,
    latest: sorted('latest')[ranges.length >> 1] as number,
  };
}

export function nearestIn({ earliest, latest }: TimeRange, micros: number): number {
  return Math.min(Math.max(micros, earliest), latest);
}

export function tooFewTimes(count: number): TidemarkError {
  return new TidemarkError('NO_QUORUM', `only ${count} of the four required storage nodes told their time`, {
    nextStep: `Start the storage nodes that did not respond, then retry. ${LAST_RESORT}`,
  });
}
