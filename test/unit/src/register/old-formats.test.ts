/** Stored values have old versions, and release 0.9.0 writes the lowest version that fits beside today's processes. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { softCrc32 } from '../../../../src/base/crc32.ts';
import { encodeEnvelope, openEnvelope } from '../../../../src/base/envelope.ts';
import { NO_LSN, type NodeId, type PgIndex, toRunId } from '../../../../src/log/lsn.ts';
import * as codec from '../../../../src/register/codec.ts';
import { decodeManifest, encodeManifest } from '../../../../src/register/manifest-codec.ts';
import type { RetentionValue } from '../../../../src/register/values.ts';
import { StorageCluster } from '../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../support/storage/storage-volume.ts';

const GOLDEN = join(import.meta.dirname, '../../../golden');
const FILES = readdirSync(GOLDEN, { recursive: true, encoding: 'utf8' });

function expectRewritten<Value extends object>(
  kind: string,
  version: number,
  [encode, decode]: [(value: Value) => Uint8Array, (bytes: Uint8Array) => Value],
  defaults: Partial<Value> = {},
): void {
  const versions = new Set<unknown>();
  for (const file of FILES.filter((name) => name.includes(`/register-${kind}`))) {
    const stored = Buffer.from(readFileSync(join(GOLDEN, file), 'utf8').replace(/\s/g, ''), 'hex');
    const written = encode(decode(stored));
    versions.add(stored[0]);
    expect(written[0], file).toBe(version);
    expect(decode(written), file).toEqual({ ...defaults, ...decode(stored) });
  }
  expect(versions.size, `the versions of ${kind}`).toBe(version);
}

it('rewrites a value of every version in the newest, and loses nothing', () => {
  expectRewritten('cluster', 2, [codec.encodeCluster, codec.decodeCluster]);
  expectRewritten('name', 3, [codec.encodeName, codec.decodeName]);
  expectRewritten('manifest', 3, [encodeManifest, decodeManifest]);
  expectRewritten('retention', 4, [codec.encodeRetention, codec.decodeRetention]);
  expectRewritten('settings', 5, [codec.encodeSettings, codec.decodeSettings], {
    concurrentTransactions: false,
    purpose: 'user',
  });
});

function manifestV1(bytes: Uint8Array): Uint8Array {
  const format = { what: 'manifest', tag: 0x12, version: 3 };
  const fields = (openEnvelope(format, bytes, softCrc32) as unknown[]).slice(0, -2);
  const runs = (fields[7] as unknown[][]).map((run) => run.slice(0, -1));
  return encodeEnvelope({ ...format, version: 1 }, fields.with(7, runs), softCrc32);
}

function retentionV1({ volume, floor, windowMs, dropped, pins }: RetentionValue): Uint8Array {
  const rows = pins.map(({ name, point }) => [name, point.volume, point.run, point.lsn]);
  const format = { what: 'retention', tag: 0x13, version: 1 };
  return encodeEnvelope(format, [volume, floor, windowMs, dropped, rows], softCrc32);
}

it('lets segments install one manifest and retention in either version, and gossip across them', () => {
  const cluster = new StorageCluster();
  const volume = new TestVolume();
  const point = { volume: volume.volume, run: toRunId(0), lsn: NO_LSN };
  const retention = volume.retention(0, [{ name: 'snapshot:s', point }]);
  const newest = volume.install(0, retention);
  const oldest = { ...newest, manifest: manifestV1(newest.manifest), retention: retentionV1(retention) };
  for (const [index, node] of cluster.nodeIds.entries())
    for (const install of index % 2 === 0 ? [oldest, newest] : [newest, oldest])
      expect(cluster.ask(node, 'install', install)).toMatchObject({ installed: true, refusal: null });
  const records = volume.writeMany(4, 4);
  for (const node of cluster.nodeIds.slice(0, 4)) cluster.ask(node, 'append', volume.append(records));
  cluster.ask(cluster.nodeIds[0] as NodeId, 'append', volume.append([], { vdl: records.at(-1)!.record.lsn }));
  cluster.advance(10_000);
  for (const node of cluster.nodeIds) {
    const segment = cluster.core(node)?.segments.get(volume.volume, 0 as PgIndex);
    expect([segment?.scl, segment?.manifest?.value, segment?.retention]).toEqual([
      4,
      volume.manifest(),
      retention,
    ]);
  }
});
