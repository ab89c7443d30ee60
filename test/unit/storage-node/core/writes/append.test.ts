import { describe, expect, test } from 'vitest';
import type { Lsn, NodeId } from '../../../../../src/log/lsn.ts';
import { StorageCluster } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;

function opened(options: ConstructorParameters<typeof StorageCluster>[0] = {}) {
  const cluster = new StorageCluster(options);
  const volume = new TestVolume();
  for (const node of cluster.nodeIds) {
    expect(cluster.ask(node, 'install', volume.install()).installed).toBe(true);
  }
  return { cluster, volume };
}

describe('append', () => {
  test('acknowledges the SCL once the journal has it, not before', () => {
    const { cluster, volume } = opened();
    const records = volume.writeMany(3, 4);
    cluster.stalledDisks.add(NODE);
    let acked: number | null = null;
    cluster.send(NODE, 'append', volume.append(records), (reply) => {
      acked = reply.scl;
    });
    cluster.pump();
    expect(acked).toBeNull();
    cluster.stalledDisks.clear();
    cluster.pump();
    expect(acked).toBe(3);
  });

  test('answers a duplicate only behind the original that is still on its way to the disk', () => {
    const { cluster, volume } = opened();
    const request = volume.append(volume.writeMany(3, 4));
    cluster.stalledDisks.add(NODE);
    const acks: number[] = [];
    cluster.send(NODE, 'append', request, (reply) => acks.push(reply.scl));
    cluster.send(NODE, 'append', request, (reply) => acks.push(reply.scl));
    cluster.pump();
    expect(acks).toEqual([]);
    cluster.stalledDisks.clear();
    cluster.pump();
    expect(acks).toEqual([3, 3]);
  });

  test('keeps records beyond a gap, but the SCL stays until the gap is filled', () => {
    const { cluster, volume } = opened();
    const [a, b, c] = [volume.writeMany(2, 4), volume.writeMany(2, 4), volume.writeMany(2, 4)];
    expect(cluster.ask(NODE, 'append', volume.append(a)).scl).toBe(2);
    expect(cluster.ask(NODE, 'append', volume.append(c)).scl).toBe(2);
    expect(cluster.ask(NODE, 'append', volume.append(b)).scl).toBe(6);
  });

  test('refuses records whose birth epoch is not their run’s, and records in no run', () => {
    const { cluster, volume } = opened();
    cluster.ask(NODE, 'append', volume.append(volume.writeMany(4, 4)));
    const ghosts = volume.writeMany(2, 4);
    volume.takeOver('w2', 4 as Lsn);
    cluster.ask(NODE, 'fence', volume.fence());
    expect(cluster.ask(NODE, 'install', volume.install()).installed).toBe(true);
    const reply = cluster.ask(NODE, 'append', volume.append(ghosts));
    expect(reply.refusal?.code).toBe('CUT');
    const mine = volume.writeMany(1, 4).map((made) => ({ ...made, epoch: { number: 1, writerId: 'w1' } }));
    expect(cluster.ask(NODE, 'append', volume.append(mine)).refusal?.code).toBe('CORRUPT');
  });

  test('two different records with one LSN are refused, and the segment distrusts itself, even after a restart', () => {
    const { cluster, volume } = opened();
    const twin = new TestVolume();
    const records = volume.writeMany(3, 4);
    const others = [twin.write(1, 9), twin.write(2, 8), twin.write(3, 200)];
    expect(cluster.ask(NODE, 'append', volume.append(records)).scl).toBe(3);
    expect(cluster.ask(NODE, 'append', twin.append(others)).refusal?.code).toBe('CORRUPT');
    expect(cluster.ask(NODE, 'append', volume.append(records)).refusal?.code).toBe('QUARANTINED');
    expect(cluster.ask(NODE, 'fence', volume.fence(0, { number: 5, writerId: 'x' })).intact).toBe(false);
    cluster.restart(NODE);
    cluster.pump();
    expect(cluster.ask(NODE, 'fence', volume.fence(0, { number: 5, writerId: 'x' })).intact).toBe(false);
  });

  test('refuses malformed boxcars, other clusters and unknown segments, each with its code', () => {
    const { cluster, volume } = opened();
    const good = volume.append(volume.writeMany(2, 4));
    const broken = { ...good, boxcar: good.boxcar.slice().fill(7, 20, 30) };
    expect(cluster.ask(NODE, 'append', broken).refusal?.code).toBe('CORRUPT');
    expect(cluster.ask(NODE, 'append', { ...good, clusterId: 'other' }).refusal?.code).toBe('WRONG_CLUSTER');
    expect(cluster.ask(NODE, 'append', { ...good, pg: 7 as never }).refusal?.code).toBe('NO_SEGMENT');
    expect(cluster.ask(NODE, 'append', { ...good, configVersion: 0 }).refusal?.code).toBe('STALE_CONFIG');
    expect(cluster.ask(NODE, 'append', good).scl).toBe(2);
  });

  test('refuses what lies too far beyond a gap', () => {
    const { cluster, volume } = opened({ limits: { maxBeyondGapBytes: 9_000 } });
    volume.writeMany(1, 4);
    const late = [volume.write(1, 1, { image: true }), volume.write(2, 2, { image: true })];
    cluster.ask(NODE, 'append', volume.append(late));
    const later = [volume.write(3, 3, { image: true })];
    expect(cluster.ask(NODE, 'append', volume.append(later)).refusal).toBeNull();
    expect(cluster.ask(NODE, 'append', volume.append([volume.write(3, 4)])).refusal?.code).toBe('OVERLOADED');
  });

  test('refuses a segment with a backlog while the node holds too much, but not a quiet one', () => {
    const limits = { nodeHeldBytes: 20_000, roundBytes: 9_000, roundRecords: 1_000, roundAgeMs: 10_000 };
    const { cluster, volume } = opened({ limits });
    const other = new TestVolume('vol00001');
    for (const node of cluster.nodeIds) cluster.ask(node, 'install', other.install());
    const append = (to: TestVolume, vdl: number) =>
      cluster.ask(NODE, 'append', to.append([to.write(1, 1, { image: true })], { vdl: vdl as Lsn })).refusal;
    // The node cannot coalesce the records of an unfinished transaction.
    for (let lsn = 1; lsn <= 6; lsn += 1) expect(append(volume, 0)).toBeNull();
    expect(append(other, 0)).toBeNull();
    other.write(1, 1);
    // The records above this gap are a backlog.
    const refusals = [1, 2, 3, 4].map(() => append(other, 0)?.code);
    expect([refusals[0], refusals[3]]).toEqual([undefined, 'OVERLOADED']);
    expect(append(volume, 0)).toBeNull();
  });

  // A transaction is coalesced only once its last record has arrived. If that record were refused because of
  // the earlier ones, it would be refused forever.
  test('refuses appends on top of a durable log that is not yet coalesced, but never the rest of a large transaction', () => {
    const limits = { maxUncoalescedBytes: 9_000, roundRecords: 1_000, roundAgeMs: 10_000 };
    const { cluster, volume } = opened({ limits });
    const append = (vdl: number) =>
      cluster.ask(NODE, 'append', volume.append([volume.write(1, 1, { image: true })], { vdl: vdl as Lsn }));
    for (let lsn = 1; lsn <= 6; lsn += 1) expect(append(0).refusal).toBeNull();
    expect(append(6).refusal).toBeNull();
    expect(append(6).refusal?.code).toBe('OVERLOADED');
  });
});
