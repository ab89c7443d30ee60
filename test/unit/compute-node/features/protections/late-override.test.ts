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

async function startWhileFull() {
  const storage = { value: encodeProtections(closedFor('old')), isFull: true };
  const registers = {
    read: async (key: string) => (key === PROTECTIONS_KEY ? storage : { value: null }),
    async change(_key: string, _place: unknown, change: (value: Uint8Array) => Uint8Array | null) {
      if (storage.isFull) throw new TidemarkError('NO_QUORUM', 'the storage nodes are full');
      storage.value = change(storage.value) ?? storage.value;
      return { content: storage };
    },
  };
  const timers = new ManualTimers();
  const protections = await ClusterProtections.settle({
    tokens: null,
    overridden: ['tokens'],
    directory: { registers, cluster: { nodes: [] } },
    nodes: [],
    timers,
    logger: silentLogger,
  } as unknown as ProtectionsOptions);
  const onOutdated = vi.fn();
  void protections.outdated.then(onOutdated);
  async function reviewWithRoom() {
    storage.isFull = false;
    await timers.pass(0);
    return decodeProtections(storage.value);
  }
  return { storage, onOutdated, reviewWithRoom };
}

it('opens the cluster once there is room', async () => {
  const { onOutdated, reviewWithRoom } = await startWhileFull();
  expect(await reviewWithRoom()).toEqual(UNPROTECTED);
  expect(onOutdated).not.toHaveBeenCalled();
});

it('yields to tokens that another node has recorded meanwhile', async () => {
  const { storage, onOutdated, reviewWithRoom } = await startWhileFull();
  storage.value = encodeProtections(closedFor('new'));
  expect(await reviewWithRoom()).toEqual(closedFor('new'));
  expect(onOutdated.mock.calls[0]?.[0].message).toContain('requires tokens');
});
