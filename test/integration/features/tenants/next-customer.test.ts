/** An operation that waits never reaches the customer who takes its volume's name meanwhile. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { seenAs } from '../../../../client/features/import/transfer.ts';
import type { ImportSource } from '../../../../compute-node/engine/api.ts';
import { MaskedCopies } from '../../../../compute-node/features/previews/masked-copies.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { installRestored } from '../../../../compute-node/features/backup/server/install.ts';
import {
  loadDatabase,
  refuseUnlessEmpty,
} from '../../../../compute-node/features/import/server/load-volume.ts';
import { PointInTimeResolver } from '../../../../compute-node/timelines/point-in-time-resolver.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { tenantOf } from '../../../../src/register/tenant.ts';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { InProcessCluster, sql } from '../../../support/processes/in-process-cluster.ts';

const DROPPED = { code: 'VOLUME_DROPPED' };
const MASK = "UPDATE t SET v = 'masked'";
const { signal } = new AbortController();
let cluster: InProcessCluster;
let node: ComputeNode;
let source: ImportSource;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  node = await cluster.openCompute('c1', silentLogger);
  await node.createVolume('template');
  await sql(node, 'template', "CREATE TABLE t AS SELECT 'original' AS v");
  const chunks = [];
  for await (const chunk of (await node.volume('template')).engine.exportDatabase())
    chunks.push(Buffer.from(chunk));
  const file = new Uint8Array(Buffer.concat(chunks));
  const read = async (first: number, count: number) =>
    file.slice((first - 1) * 4096, (first - 1 + count) * 4096);
  source = { pages: file.length / 4096, notes: [], read, close: async () => {} };
});
afterAll(() => cluster?.destroy());
afterEach(() => vi.restoreAllMocks());

const drop = (name: string) => node.timelines.drop(name, { force: true });
const tables = (name: string) => sql(node, name, 'SELECT name FROM sqlite_schema');
const reset = (from: string, name: string, mask?: string) =>
  node.features.previews.make(splitPointInTime(from), name, { reset: true, mask, requireAdmin: () => {} });

async function signUp(name: string) {
  await node.timelines.clone(splitPointInTime('template'), name);
  await sql(node, name, "UPDATE t SET v = 'next'");
}

async function emptyTarget(name: string) {
  await node.createVolume(name);
  return { name, existing: await refuseUnlessEmpty(node, name), foreignKeys: false, signal };
}

it('refuses an import or a restore whose empty target has passed to another customer', async () => {
  const target = await emptyTarget('clinic');
  await drop('clinic');
  await expect(loadDatabase(node, target, source, () => {})).rejects.toMatchObject(DROPPED);
  await node.createVolume('clinic');
  await expect(loadDatabase(node, target, source, () => {})).rejects.toMatchObject(DROPPED);
  const restored = { foreignKeys: false, profile: { tenant: null, origin: {} } };
  await expect(installRestored(node, target, restored, source, () => {})).rejects.toMatchObject(DROPPED);
  await expect(node.timelines.changeSettings(target.existing!, { foreignKeys: false })).rejects.toMatchObject(
    DROPPED,
  );
  await expect(node.timelines.setWindow(target.existing!, 0)).rejects.toMatchObject(DROPPED);
  expect(await tables('clinic')).toEqual([]);
  expect(await node.timelines.settings('clinic')).toMatchObject({ foreignKeys: true });
});

it('blocks an empty target before it gets the rows of a blocked customer, and not after a failure', async () => {
  const target = await emptyTarget('unpaid');
  const tenant = { ...tenantOf({ volume: 'customer' as VolumeId }), blockReads: true };
  const restored = { foreignKeys: false, profile: { tenant, origin: {} } };
  // The header is read alone, before anything changes.
  const whenRowsAreRead = (act: () => Promise<void>): ImportSource => ({
    ...source,
    read: async (first, count) => {
      if (first + count > 2) await act();
      return source.read(first, count);
    },
  });
  const broken = whenRowsAreRead(() => Promise.reject(new TidemarkError('IO_ERROR', 'broken')));
  await expect(installRestored(node, target, restored, broken, () => {})).rejects.toThrow('broken');
  expect((await node.directory.lookup('unpaid'))?.tenant).toBeUndefined();
  const watched = whenRowsAreRead(() =>
    expect(node.blocks.require('unpaid', 'read')).rejects.toMatchObject({ code: 'VOLUME_BLOCKED' }),
  );
  expect(await installRestored(node, target, restored, watched, () => {})).toEqual([]);
  expect((await node.directory.lookup('unpaid'))?.tenant).toMatchObject(tenant);
});

it('refuses an import whose target changes hands just before it opens', async () => {
  const target = { ...(await emptyTarget('late')), foreignKeys: undefined };
  vi.spyOn(node.blocks, 'require').mockImplementationOnce(async () => {
    await drop('late');
    await node.createVolume('late');
  });
  await expect(loadDatabase(node, target, source, () => {})).rejects.toMatchObject(DROPPED);
  expect(await tables('late')).toEqual([]);
});

it('imports into a target that was only reset meanwhile, unless the client has gone', async () => {
  await node.createVolume('blank');
  await reset('blank', 'renewed');
  const target = {
    name: 'renewed',
    existing: await refuseUnlessEmpty(node, 'renewed'),
    foreignKeys: true,
    signal,
  };
  await reset('blank', 'renewed');
  await expect(
    loadDatabase(node, { ...target, signal: AbortSignal.abort() }, source, () => {}),
  ).rejects.toThrow('disconnected');
  await loadDatabase(node, target, source, () => {});
  expect(await tables('renewed')).toEqual([['t']]);
});

it.each([true, false])(
  'refuses an import into a free name that was taken (bulk load: %s)',
  async (hasPages) => {
    const target = { ...(await emptyTarget(`taken-${hasPages}`)), existing: null };
    const pages = hasPages ? source.pages : 0;
    await expect(loadDatabase(node, target, { ...source, pages }, () => {})).rejects.toMatchObject({
      code: 'VOLUME_EXISTS',
    });
    expect(await tables(target.name)).toEqual([]);
  },
);

it('refuses an upload if the name has changed since the command looked at it', async () => {
  const upload = (seen: string | null) =>
    refuseUnlessEmpty(node, 'seen', new URLSearchParams(seenAs(seen) as never));
  const { volume } = await node.createVolume('seen');
  expect(await upload(volume)).toMatchObject({ volume });
  await expect(upload(null)).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
  await drop('seen');
  await node.createVolume('seen');
  await expect(upload(volume)).rejects.toMatchObject(DROPPED);
});

it.each([
  ['used', 'VOLUME_DROPPED'],
  ['free', 'VOLUME_EXISTS'],
])('does not let a masked copy replace the customer who took a %s name meanwhile', async (name, code) => {
  if (name === 'used') await reset('template', name);
  const { make } = MaskedCopies.prototype;
  vi.spyOn(MaskedCopies.prototype, 'make').mockImplementationOnce(async function (
    this: MaskedCopies,
    ...args
  ) {
    if (name === 'used') await drop(name);
    await signUp(name);
    return make.apply(this, args);
  });
  await expect(reset('template', name, MASK)).rejects.toMatchObject({ code });
  expect(await sql(node, name, 'SELECT v FROM t')).toEqual([['next']]);
});

it("does not repeat a masked copy with the source's next customer", async () => {
  await signUp('copied');
  vi.spyOn(MaskedCopies.prototype, 'make').mockImplementationOnce(async () => {
    await drop('copied');
    await signUp('copied');
    await reset('template', 'copied');
    throw new TidemarkError('VOLUME_DROPPED', 'the source was dropped');
  });
  await expect(reset('copied', 'copy', MASK)).rejects.toMatchObject(DROPPED);
});

it("does not reset a volume to the customer who takes the source's name while the volume opens", async () => {
  await signUp('origin');
  await reset('template', 'staging');
  vi.spyOn(node.blocks, 'require').mockImplementationOnce(async () => {
    await drop('origin');
    await signUp('origin');
  });
  await expect(reset('origin', 'staging')).rejects.toMatchObject(DROPPED);
  expect(await sql(node, 'staging', 'SELECT v FROM t')).toEqual([['original']]);
});

it('does not backtrack the next customer', async () => {
  await signUp('rewound');
  const { lsn } = (await node.timelines.resolve('template', null)).point;
  const { resolve } = PointInTimeResolver.prototype;
  const spy = vi.spyOn(PointInTimeResolver.prototype, 'resolve');
  spy.mockImplementation(async function (this: PointInTimeResolver, ...args) {
    if (args[0] === 'rewound') {
      spy.mockRestore();
      await drop('rewound');
      await signUp('rewound');
    }
    return resolve.apply(this, args);
  });
  await expect(node.timelines.backtrack('rewound', { kind: 'lsn', lsn })).rejects.toMatchObject(DROPPED);
  expect(await sql(node, 'rewound', 'SELECT v FROM t')).toEqual([['next']]);
});

it('tells a reader of the past that its volume was dropped, although the next one is younger', async () => {
  await signUp('past');
  await node.timelines.createSnapshot('past', 'then', null);
  const sessions = await node.sessions('past@then');
  await (await sessions.connect()).close();
  await drop('past');
  await node.createVolume('past');
  await expect(sessions.connect()).rejects.toMatchObject(DROPPED);
});
