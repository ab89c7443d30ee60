import { expect, it } from 'vitest';
import { type LifetimeFacts, lifetimeOf } from '../../../../compute-node/timelines/lifetime.ts';
import type { Pin } from '../../../../compute-node/timelines/pins/pins.ts';
import { DEFAULT_MODE, type VolumeMode } from '../../../../src/register/mode.ts';

const pinned = (...names: string[]) => ({
  retention: { expiresAtMicros: 1, pins: names.map((name) => ({ name }) as Pin) },
});
const SCRATCH = { settings: { purpose: 'scratch' }, ...pinned() } as const;
const KEEPER = {
  settings: { mode: { ...DEFAULT_MODE, features: { origin: { keeps: { snapshot: 'audit' } } } } },
};
const FROZEN = { purpose: 'scratch', mode: { ...DEFAULT_MODE, kind: 'frozen' } } as const;
const throwaway = (features = {}, manager: VolumeMode['manager'] = null) => ({
  settings: {
    purpose: 'user',
    mode: { ...DEFAULT_MODE, manager, features: { wantsBackup: false, ...features } },
  } as const,
});
const OLD_NAME = 'shop-rehearsal-0123abcd';
const KEPT = 'beganAsCopy isCopy';

it.each<[string, LifetimeFacts, string, string]>([
  ['a volume', {}, 'user', ''],
  ['a preview', pinned(), 'user', 'expires'],
  [
    'a preview with the name of a copy',
    { name: OLD_NAME, settings: { purpose: 'user' }, ...pinned() },
    'user',
    'expires',
  ],
  ['a throwaway clone', { ...throwaway(), ...pinned() }, 'user', 'expires isThrowaway'],
  ['a throwaway clone with a clone', { ...throwaway(), ...pinned('clone:one') }, 'user', 'isThrowaway'],
  ['a managed throwaway clone', { ...throwaway({}, { role: '', nextStep: '' }), ...pinned() }, 'user', ''],
  [
    'a throwaway clone that a deployment has replaced',
    { ...throwaway({ naming: { periods: [] } }), ...pinned() },
    'user',
    'expires',
  ],
  ['a copy', SCRATCH, 'scratch', `${KEPT} expires isTemporary`],
  [
    'a copy that is being read',
    { ...SCRATCH, ...pinned('reader:one') },
    'scratch',
    `${KEPT} expires isTemporary`,
  ],
  ['an adopted copy', { ...SCRATCH, retention: { pins: [] } }, 'user', 'beganAsCopy'],
  ['a protected copy', { ...SCRATCH, isProtected: true }, 'scratch', KEPT],
  ['a copy with a snapshot', { ...SCRATCH, ...pinned('snapshot:one') }, 'scratch', KEPT],
  ['a copy with a clone', { ...SCRATCH, ...pinned('clone:one') }, 'scratch', KEPT],
  ['a frozen copy', { ...SCRATCH, settings: FROZEN }, 'scratch', KEPT],
  ['a copy from before level 8', { name: OLD_NAME, ...pinned() }, 'rehearsal', `${KEPT} expires isTemporary`],
  ['a keeper', { ...KEEPER, ...pinned('snapshot:audit', 'clone:one') }, 'keeper', `${KEPT} isTemporary`],
  [
    'a keeper with a further snapshot',
    { ...KEEPER, ...pinned('snapshot:audit', 'snapshot:one') },
    'keeper',
    KEPT,
  ],
  ['a keeper without its snapshot', { ...KEEPER, ...pinned() }, 'keeper', `${KEPT} expires isTemporary`],
])('judges %s', (_, facts, purpose, flags) => {
  const lifetime = lifetimeOf(facts);
  const set = Object.entries(lifetime).flatMap(([flag, value]) => (value === true ? flag : []));
  expect([lifetime.purpose, set.join(' ')]).toEqual([purpose, flags]);
});
