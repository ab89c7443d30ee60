/** Which backup a restore takes when clusters share a store, or when a name was used again. */
import { beforeEach, expect, it } from 'vitest';
import { IndexObjects } from '../../../../../../compute-node/features/backup/archive/index-objects.ts';
import { seenIn } from '../../../../../../compute-node/features/backup/archive/seen.ts';
import { readIndexedVolumes } from '../../../../../../compute-node/features/backup/restore/indexed-volumes.ts';
import { readLives } from '../../../../../../compute-node/features/backup/restore/read-holders.ts';
import { TidemarkError } from '../../../../../../src/base/errors.ts';
import { SharedStore, type StoredVolume } from '../../../../../support/features/backup/shared-store.ts';

const tokens = (generation: number) => ({ tokens: { identity: 'identity', generation } });
const ASKS = {
  message: expect.stringMatching(/cluster old.*cluster new/),
  nextStep: expect.stringContaining('--from-cluster'),
};
let shared: SharedStore;
let old: StoredVolume;
const now = () => ({ pointInTime: { kind: 'time', micros: shared.nowMicros } }) as const;
const clusterOf = async (selection = {}, name = 'shop') => (await shared.restore(name, selection)).cluster;

beforeEach(async () => {
  shared = new SharedStore();
  old = await shared.begin('old', 'shop');
  await shared.change(old, tokens(0));
});

it('gives a cluster its own backup, although it has been silent since the drill', async () => {
  const drill = await shared.recover('new', old);
  await shared.log(drill);
  await shared.change(drill, tokens(1));
  for (const when of [{}, now()]) {
    expect(await shared.restore('shop', { ...when, ownCluster: 'old', hasCaughtUp: true })).toMatchObject({
      cluster: 'old',
      tenant: tokens(0),
    });
    expect(await clusterOf({ ...when, ownCluster: 'old', fromCluster: 'ne' })).toBe('new');
  }
  const pointInTime = { kind: 'lsn', lsn: drill.newest.lsn };
  await expect(clusterOf({ pointInTime, ownCluster: 'old' })).rejects.toThrow(/does not cover/);
  await expect(clusterOf({ fromCluster: 'other' })).rejects.toThrow(/from cluster other/);
});

it('shows both clusters if both went on, except for a time before they parted', async () => {
  const before = now();
  await shared.log(await shared.recover('new', old));
  await shared.showLife('old');
  for (const when of [{}, now()]) await expect(clusterOf(when)).rejects.toMatchObject(ASKS);
  for (const view of [{}, { ownCluster: 'new' }, { fromCluster: 'new' }])
    expect(await clusterOf({ ...before, ...view })).toBe('old');
});

it.each(['block', 'revocation', 'drop'])("takes another customer's %s as a sign of life", async (kind) => {
  const other = await shared.begin('old', 'other');
  await shared.change(other, kind === 'block' ? { blockReads: true } : tokens(1), kind === 'drop');
  expect((await readLives(shared.archive)).get('old')).toEqual({ aliveAtMicros: shared.nowMicros });
});

it.each(['nothing', 'write', 'drop'])(
  'never takes a drill for a successor, or the reverse (the later cluster did: %s)',
  async (change) => {
    const later = await shared.recover('new', old);
    if (change !== 'nothing') await (change === 'write' ? shared.log(later) : shared.drop(later));
    await expect(clusterOf()).rejects.toMatchObject(ASKS);
    await shared.showLife('old');
    await shared.showLife('new');
    await expect(clusterOf()).rejects.toMatchObject(ASKS);
    for (const id of ['old', 'new'])
      for (const view of [{ fromCluster: id }, { ownCluster: id }]) expect(await clusterOf(view)).toBe(id);
  },
);

it('lets neither an LSN nor an early time choose the cluster that has the tokens and blocks', async () => {
  const before = now();
  const later = await shared.recover('new', old);
  await shared.log(later);
  await expect(clusterOf({ pointInTime: { kind: 'lsn', lsn: later.newest.lsn } })).rejects.toMatchObject(
    ASKS,
  );
  expect(await clusterOf({ ...before, isOwnName: true })).toBe('old');
  await shared.change(later, { blockReads: true });
  await expect(clusterOf({ ...before, isOwnName: true })).rejects.toMatchObject(ASKS);
  expect(await shared.restore('shop', { ...before, isOwnName: true, fromCluster: 'new' })).toMatchObject({
    cluster: 'old',
    tenant: { blockReads: true },
  });
});

it('gives the newest state for a later time only if the backup has reached that time', async () => {
  shared.nowMicros += 60_000_000;
  const later = now();
  const behind = { code: 'BACKUP_BEHIND', nextStep: expect.stringContaining('1970-01-01T00:01:00Z') };
  await expect(clusterOf(later)).rejects.toMatchObject(behind);
  await expect(clusterOf({ ...later, ownCluster: 'new', hasCaughtUp: true })).rejects.toMatchObject(behind);
  expect(await clusterOf({ ...later, ownCluster: 'old', hasCaughtUp: true })).toBe('old');
  await shared.showLife('old');
  expect(await clusterOf(later)).toBe('old');
  for (const ownCluster of ['old', undefined])
    await expect(clusterOf({ ...later, ownCluster, hasCaughtUp: false })).rejects.toMatchObject(behind);
});

it.each([tokens(1), { tokens: null }])(
  "revives no revoked token from a drill's backup (%j)",
  async (last) => {
    await shared.recover('new', old);
    await shared.change(old, last, true);
    expect((await shared.restore('shop', { fromCluster: 'old' })).tenant).toBeNull();
    expect((await shared.restore('shop', { fromCluster: 'new' })).tenant).toMatchObject(last);
  },
);

it.each(['recovery', 'reset'])(
  'falls back with the newest tenant if a %s has uploaded no rows',
  async (kind) => {
    const start = { upload: 'nothing' } as const;
    await shared.change(
      await (kind === 'reset' ? shared.reset(old, start) : shared.recover('new', old, start)),
      tokens(1),
    );
    expect(await shared.restore('shop', kind === 'reset' ? {} : { fromCluster: 'new' })).toMatchObject({
      id: old.backup.id,
      tenant: tokens(1),
      notes: [expect.stringContaining('no copy of the rows')],
    });
  },
);

it('falls back if a volume that existed has its new tenant, but not yet its rows', async () => {
  await shared.change(await shared.begin('new', 'shop', { upload: 'empty' }), old.tenant);
  expect(await clusterOf({ fromCluster: 'new' })).toBe('old');
});

it.each(['masked', 'damaged'])('only names the earlier backup of a %s volume', async (kind) => {
  const { backup } = await shared.reset(old, kind === 'masked' ? { upload: 'nothing', isMasked: true } : {});
  await backup.deletePieces(await backup.pieces());
  await expect(clusterOf()).rejects.toMatchObject({
    code: 'NO_BACKUP',
    nextStep: expect.stringContaining(old.backup.id),
  });
});

it("ignores another cluster's main only while it is unused", async () => {
  await shared.begin('old', 'main');
  const rival = await shared.begin('new', 'main', { upload: 'empty' });
  await shared.log(rival, 'opening');
  await shared.showLife('old');
  for (const when of [{}, now()]) expect(await clusterOf(when, 'main')).toBe('old');
  await expect(clusterOf({ ownCluster: 'new' }, 'main')).rejects.toMatchObject(ASKS);
  await shared.log(rival);
  await expect(clusterOf({}, 'main')).rejects.toMatchObject(ASKS);
});

it("restores its own backup although a drill's has another key", async () => {
  await shared.recover('new', old);
  const { codec } = shared.archive;
  const { decode } = codec;
  codec.decode = (stored, place) =>
    place.includes('/new_')
      ? Promise.reject(new TidemarkError('WRONG_KEY', 'unknown'))
      : decode(stored, place);
  expect(await clusterOf({ ownCluster: 'old' })).toBe('old');
  await expect(clusterOf()).rejects.toMatchObject({ code: 'WRONG_KEY' });
});

it("does not miss an erased customer that a drill's index still has", async () => {
  const index = async ({ cluster, backup }: StoredVolume) =>
    new IndexObjects(shared.archive, cluster).put(
      [[backup.place.volume, seenIn(await backup.survey())]],
      shared.nowMicros,
    );
  await index(await shared.recover('new', old));
  expect((await readIndexedVolumes(shared.archive, 'third')).has('shop')).toBe(true);
  await old.backup.putLabel({ ...old.label!, sequence: 2, droppedAtMicros: shared.nowMicros });
  await index(old);
  expect((await readIndexedVolumes(shared.archive, 'third')).has('shop')).toBe(false);
});

it.each([
  ['is empty', 'empty', false, false, true],
  ['came from that backup', 'rows', true, true, true],
  ['has tokens', 'empty', true, false, false],
  ['has rows', 'rows', false, false, false],
] as const)(
  "decides on a dropped volume's time if the name's new volume %s",
  async (_, upload, hasTokens, isRestored, isAllowed) => {
    const before = now();
    await shared.drop(old);
    const next = await shared.begin('old', 'shop', { upload, ...(isRestored && { first: old.tenant.id }) });
    if (hasTokens) await shared.change(next, tokens(0));
    const restoring = shared.restore('shop', before);
    if (isAllowed)
      expect(await restoring).toMatchObject({
        id: old.backup.id,
        tenant: null,
        notes: [expect.stringContaining('dropped')],
      });
    else await expect(restoring).rejects.toThrow(/dropped volume/);
  },
);
