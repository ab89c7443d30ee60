/** The merges by which machines agree, and the rules that place a new one. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  acceptedKeys,
  type KeySet,
  mergeKeySets,
  newKeySet,
} from '../../../../../cli/features/machines/key-sets.ts';
import { beginToLeave } from '../../../../../cli/features/machines/agent/restart.ts';
import { placeOf, type Wish } from '../../../../../cli/features/machines/agent/placement.ts';
import {
  type Admission,
  knownStorageNodes,
  machinesOf,
  mergeRosters,
  missingMachines,
} from '../../../../../cli/features/machines/roster.ts';

function admission(name: string, changes: Partial<Admission> = {}): Admission {
  const id = changes.id ?? name;
  const zone = name.slice(0, 3);
  return {
    id,
    authority: '',
    name,
    zone,
    host: id,
    port: 8080,
    generation: 1,
    invitation: '',
    stage: 'added',
    ...changes,
  };
}

const THREE = ['az1', 'az2', 'az3'].map((name) => admission(name));
const ids = (roster: readonly Admission[]): string[] => roster.map(({ id }) => id);

describe('rosters', () => {
  it('merge to the same in any order', async () => {
    const stage = fc.constantFrom('admitted', 'started', 'added', 'removed');
    const one = fc
      .tuple(fc.nat(11), stage)
      .map(([n, stage]) => admission(`az${n % 3}`, { id: `id${n}`, generation: 1 + (n % 2), stage }));
    await fc.assert(
      fc.property(fc.array(one), fc.array(one), fc.array(one), (a, b, c) => {
        const merged = mergeRosters(mergeRosters(a, b), c);
        expect(mergeRosters(c, mergeRosters(b, a))).toEqual(merged);
        expect(mergeRosters(merged, a)).toEqual(merged);
      }),
    );
  });

  it('keep one of two simultaneous replacements, and never the replaced machine', () => {
    const [x, y] = ['x', 'y'].map((id) => [...THREE, admission('az1', { id, generation: 2 })]);
    expect(ids(machinesOf(mergeRosters(mergeRosters(y!, x!), THREE)))).toEqual(['y', 'az2', 'az3']);
  });

  it('start no node until three zones have had a running machine', () => {
    expect(missingMachines([...THREE.slice(0, 2), admission('az3', { stage: 'admitted' })])).toBe(1);
    expect(missingMachines([...THREE, admission('az3', { id: 'x', generation: 2, stage: 'admitted' })])).toBe(
      0,
    );
  });

  it('give compute nodes a spare only once it has been added', () => {
    const listed = (stage: Admission['stage']) =>
      knownStorageNodes([...THREE, admission('az1-2', { stage })]);
    expect((['started', 'added', 'removed'] as const).map((stage) => listed(stage).length)).toEqual([
      6, 8, 6,
    ]);
  });
});

describe('key sets', () => {
  const [old, fresh, rival] = [newKeySet(1, 'used'), newKeySet(2, 'accepted'), newKeySet(2, 'accepted')];

  it('use a new set only at its stage, and lose none to a simultaneous rotation', () => {
    const both = mergeKeySets([old, fresh], [old, rival]);
    expect(acceptedKeys(both)[0]).toBe(old.keys);
    const keys = acceptedKeys(mergeKeySets([{ ...fresh, stage: 'used' }], both));
    expect(keys[0]).toBe(fresh.keys);
    expect(new Set(keys)).toEqual(new Set([old.keys, fresh.keys, rival.keys]));
  });

  it('get no retired key back from a machine that was away', () => {
    const now: KeySet[] = [
      { ...fresh, stage: 'used' },
      { id: old.id, generation: 1, stage: 'retired' },
    ];
    for (const merged of [mergeKeySets(now, [old, fresh]), mergeKeySets([old, fresh], now)])
      expect(acceptedKeys(merged)).toEqual([fresh.keys]);
  });
});

describe('a new machine', () => {
  const place = (roster: readonly Admission[], wish: Partial<Wish>, reached = ids(roster), alive = reached) =>
    placeOf(
      roster,
      { host: 'new', port: 8080, ...wish },
      { reached: new Set(reached), alive: new Set(alive), storageProblems: new Map() },
    );

  it('gets the next zone, and later must say what it is for', () => {
    expect(place([THREE[1]!], {})).toEqual({ name: 'az1', zone: 'az1' });
    expect(place(THREE, { zone: 'az2' })).toEqual({ name: 'az2-2', zone: 'az2' });
    for (const zone of [undefined, 'az4'])
      expect(() => place(THREE, { zone })).toThrow('has its three zones');
  });

  it('replaces only a machine that nobody reaches', () => {
    expect(place(THREE, { replace: 'az1' }, ['az2', 'az3'])).toEqual({ name: 'az1', zone: 'az1' });
    expect(() => place(THREE, { replace: 'az1' }, ['az2', 'az3'], ids(THREE))).toThrow('az1 is alive');
  });

  it('replaces none on the small side of a split network', () => {
    expect(() => place(THREE, { replace: 'az1' }, ['az2'])).toThrow('while az3 is down too');
    const withSpare = [...THREE, admission('az2-2')];
    expect(() => place(withSpare, { replace: 'az1' }, ['az2', 'az2-2'])).toThrow('while az3 is down too');
  });

  it('replaces none when the spares on two sides of a split each cover three zones', () => {
    const spares = ['az1-2', 'az2-2', 'az3-2'];
    const six = [...THREE, ...spares.map((name) => admission(name))];
    expect(() => place(six, { replace: 'az1' }, spares)).toThrow('is down too');
    expect(() => place(six, { replace: 'az1-2' }, ids(THREE))).toThrow('is down too');
  });

  it('replaces a machine of a zone that is lost together with its spare', () => {
    expect(place([...THREE, admission('az1-2')], { replace: 'az1' }, ['az2', 'az3']).name).toBe('az1');
  });

  it('replaces none whose disk may be needed, because fewer than three other copies are intact', () => {
    const replace = (roster: readonly Admission[], problems: string[]) => {
      const reached = new Set(['az2', 'az3']);
      const sightings = { reached, alive: reached, storageProblems: new Map([['az2', problems]]) };
      return placeOf(roster, { host: 'new', port: 8080, replace: 'az1' }, sightings).name;
    };
    expect(replace(THREE, ['az2-a is copying'])).toBe('az1');
    expect(() => replace(THREE, ['az2-a is copying', 'az2-b too'])).toThrow('may still need the disk of az1');
    const neverRun = THREE.map((one): Admission => ({ ...one, stage: 'started' }));
    expect(replace(neverRun, ['az2-a waits', 'az2-b too'])).toBe('az1');
  });

  it('replaces one while a spare that never joined is down', () => {
    const roster = [...THREE, admission('az2-2', { stage: 'started' })];
    expect(place(roster, { replace: 'az1' }, ['az2', 'az3']).name).toBe('az1');
  });

  it('takes the place of its own interrupted attempt, but not of a machine that has run', () => {
    const at = (stage: Admission['stage']) => [THREE[0]!, admission('az2', { host: 'new', stage })];
    expect(place(at('admitted'), {}, ['az1']).name).toBe('az2');
    expect(() => place(at('started'), {}, ['az1'])).toThrow('is the address of the machine az2');
  });
});

it('lets at most one of two machines restart that ask at once', async () => {
  const report = async (): Promise<never> => {
    await Promise.resolve();
    const machines = both.map(({ name, isLeaving }) => ({
      name,
      state: { problem: isLeaving ? 'it is stopping' : null },
    }));
    return { machines } as never;
  };
  const both = ['az1', 'az2'].map((name) => ({ name, isLeaving: false, report }));
  const outcomes = await Promise.allSettled(both.map((machine) => beginToLeave(machine.name, machine)));
  expect(outcomes.filter(({ status }) => status === 'fulfilled').length).toBeLessThanOrEqual(1);
  expect(both.map(({ isLeaving }) => isLeaving)).toEqual(
    outcomes.map(({ status }) => status === 'fulfilled'),
  );
});
