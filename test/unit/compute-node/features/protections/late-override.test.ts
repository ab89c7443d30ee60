/** A start whose override the storage nodes had no room to record tries again in the background. */
import { expect, it, vi } from 'vitest';
import { ClusterProtections } from '../../../../../compute-node/features/protections/cluster-protections.ts';
import type { ProtectionsOptions } from '../../../../../compute-node/features/protections/own-settings.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import {
  decodeProtections,
  encodeProtections,
  PROTECTIONS_KEY,
  UNPROTECTED,
} from '../../../../../src/register/protections.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';

const closedFor = (audience: string) => ({ ...UNPROTECTED, tokens: { audience, issuer: '' } });

function fullStorage() {
  const values = new Map([[PROTECTIONS_KEY, encodeProtections(closedFor('old'))]]);
  const storage = {
    isFull: true,
    values,
    read: async (key: string) => ({ value: values.get(key) ?? null }),
    async change(key: string, _place: unknown, change: (value: Uint8Array | null) => Uint8Array | null) {
      if (storage.isFull) throw new TidemarkError('NO_QUORUM', 'the storage nodes are full');
      const changed = change(values.get(key) ?? null);
      if (changed !== null) values.set(key, changed);
      return { content: await storage.read(key) };
    },
  };
  return storage;
}

async function startOn(storage: ReturnType<typeof fullStorage>) {
  const timers = new ManualTimers();
  const protections = await ClusterProtections.settle({
    tokens: null,
    overridden: ['tokens'],
    directory: { registers: storage, cluster: { nodes: [] } },
    nodes: [],
    timers,
    logger: silentLogger,
  } as unknown as ProtectionsOptions);
  const onOutdated = vi.fn();
  void protections.outdated.then(onOutdated);
  async function reviewWithRoom() {
    storage.isFull = false;
    await timers.pass(0);
    return decodeProtections(storage.values.get(PROTECTIONS_KEY)!);
  }
  return { onOutdated, reviewWithRoom };
}

it('opens the cluster once there is room', async () => {
  const { onOutdated, reviewWithRoom } = await startOn(fullStorage());
  expect(await reviewWithRoom()).toEqual(UNPROTECTED);
  expect(onOutdated).not.toHaveBeenCalled();
});

it('yields to tokens that another node has recorded meanwhile', async () => {
  const storage = fullStorage();
  const { onOutdated, reviewWithRoom } = await startOn(storage);
  storage.values.set(PROTECTIONS_KEY, encodeProtections(closedFor('new')));
  expect(await reviewWithRoom()).toEqual(closedFor('new'));
  expect(onOutdated.mock.calls[0]?.[0].message).toContain('requires tokens');
});

it.each(['before', 'after'])(
  'is not repeated by a supervisor if tokens return %s the record',
  async (when) => {
    const storage = fullStorage();
    const close = () => storage.values.set(PROTECTIONS_KEY, encodeProtections(closedFor('new')));
    const { reviewWithRoom } = await startOn(storage);
    if (when === 'before') close();
    await reviewWithRoom();
    close();
    await expect(startOn(storage)).rejects.toThrow('used up this override');
  },
);
