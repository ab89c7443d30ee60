/** The sources of an open volume's status: the progress of its log and the lag of each storage node. */
import { NO_LSN } from '../../../../src/log/lsn.ts';
import type { ClusterValue } from '../../../../src/register/values.ts';
import { stampLeadMicros } from '../../../../src/timeline/clock-skew.ts';
import type { StorageLinks } from '../../../cluster/io/storage-links.ts';
import type { PageReader } from '../../read/io/page-reader.ts';
import type { VolumeLogStatus } from '../../volume-log.ts';
import type { VolumeWriter } from '../writer.ts';
import type { FloorKeeper } from './floor-keeper.ts';
import type { ReadConfirmation } from './read-confirmation.ts';

interface Parts {
  readonly writer: VolumeWriter;
  readonly reader: PageReader;
  readonly floor: FloorKeeper;
  readonly confirmation: ReadConfirmation;
  readonly cluster: ClusterValue;
  readonly links: StorageLinks;
  readonly wallMicros: number;
}

export function statusOf(name: string, parts: Parts): VolumeLogStatus {
  const { writer, reader, floor, confirmation, cluster, links } = parts;
  const { lastSentLsns } = writer;
  const nodes = [...writer.links].map((link) => {
    const config = cluster.nodes.find(({ nodeId }) => nodeId === link.nodeId);
    return {
      nodeId: link.nodeId,
      az: config?.az ?? '',
      address: config?.address ?? '',
      connected: links.isConnected(link.nodeId),
      lagRecords: link.lanes.reduce(
        (sum, lane) => sum + lane.lagRecords(lastSentLsns[lane.pgIndex] ?? NO_LSN),
        0,
      ),
      queuedBytes: link.unackedBytes,
      ackLatencyMs: link.ackLatencyMs,
      readLatencyMs: reader.readLatencyMs(link.nodeId),
      scls: link.lanes.map((lane) => ({ pg: lane.pgIndex, scl: lane.scl })),
      refusal: link.refusal && { code: link.refusal.code, message: link.refusal.message },
    };
  });
  const leadMicros = stampLeadMicros(writer.lastCommitMicros, parts.wallMicros);
  return {
    volume: writer.volume,
    name,
    epoch: writer.epoch,
    vcl: writer.vcl,
    vdl: writer.vdl,
    headLsn: writer.headLsn,
    floor: floor.floor,
    hasReadLease: confirmation.hasLease,
    ...(leadMicros === 0 ? {} : { stampsAheadMs: Math.round(leadMicros / 1_000) }),
    pgCount: writer.pgCount(),
    redoBytes: writer.redoBytes,
    obstacle: writer.isWritable ? null : writer.obstacle,
    nodes,
  };
}
