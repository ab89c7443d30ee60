/** Asks the storage nodes how far volumes have been written and collected. Many volumes share one listing of segments. */
import { DEFAULT_DEADLINES } from '../../../src/base/deadlines.ts';
import { type Lsn, NO_LSN, type NodeId, type VolumeId } from '../../../src/log/lsn.ts';
import type { SegmentStatus } from '../../../src/messages/status.ts';
import { visitSegments } from '../../cluster/io/status/visit-segments.ts';
import type { ExpiryContext } from './context.ts';
import { presentNodes } from '../../../src/register/node-states.ts';

const CALL_TIMEOUT_MS = 2_000;
/** A call costs about as much as this many segments in a reply. */
const SEGMENTS_PER_CALL = 100;
/** A primary that has been silent for longer is unlikely to write again. */
const SILENCE_MS = 60_000;

export interface Surveyed {
  settled: Lsn;
  lowestFloor: number;
  isOpen: boolean;
  /** True if its primary sends heartbeats at present. */
  isLive: boolean;
}

export interface Survey {
  readonly volumes: ReadonlyMap<VolumeId, Surveyed>;
  /** The storage nodes that did not respond. */
  readonly missing: readonly NodeId[];
}

/** `total` is the number of volumes in the cluster. */
export async function survey(
  { clients, directory }: ExpiryContext,
  wanted: readonly VolumeId[],
  total: number,
): Promise<Survey> {
  const { clusterId } = directory.cluster;
  const nodes = presentNodes(directory.cluster);
  const volumes = new Map<VolumeId, Surveyed>(
    wanted.map((volume) => [
      volume,
      { settled: NO_LSN, lowestFloor: Number.POSITIVE_INFINITY, isOpen: false, isLive: false },
    ]),
  );
  const note = ({ volume, vdl, floor, isBase, primaryId, primaryAgeMs }: SegmentStatus): void => {
    const found = volumes.get(volume);
    if (found === undefined || isBase) return;
    found.settled = Math.max(found.settled, vdl) as Lsn;
    found.lowestFloor = Math.min(found.lowestFloor, floor);
    found.isOpen ||= primaryId !== '' && primaryAgeMs < SILENCE_MS;
    found.isLive ||= primaryId !== '' && primaryAgeMs < DEFAULT_DEADLINES.silentMs;
  };
  const requests =
    wanted.length * SEGMENTS_PER_CALL > total
      ? [{ clusterId }]
      : wanted.map((onlyVolume) => ({ clusterId, onlyVolume }));
  const missing = await Promise.all(
    nodes.map(async ({ nodeId }) => {
      for (const request of requests)
        if (!(await visitSegments(clients.get(nodeId), request, CALL_TIMEOUT_MS, note))) return [nodeId];
      return [];
    }),
  );
  return { volumes, missing: missing.flat() };
}
