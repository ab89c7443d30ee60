/** Every setting of a volume through every move of its name, from one table, on two real clusters. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { sqlSettingsOf, type SqlSettings } from '../../src/register/settings.ts';
import type { RetentionValue } from '../../src/register/values.ts';
import { type RegionName, type RealRegions, startRealRegions } from '../support/processes/real-regions.ts';
import { until } from '../support/until.ts';

const HOUR_MS = 3_600_000;

/** A field that is added to either stored value must get a row in the table, or be named here. */
type Setting = Exclude<
  keyof SqlSettings | keyof RetentionValue,
  'format' | 'volume' | 'floor' | 'dropped' | 'pins' | 'cloneGroup'
>;
/** The fields of a listed volume that are not settings. */
const FACTS = [
  'name',
  'volume',
  'parent',
  'ownBytes',
  'sharedBytes',
  'snapshots',
  'readOnlyReason',
  'isOverdue',
];

type Move = 'switch' | 'rollback' | 'switchover' | 'switchover and back' | 'detach' | 'restore';
/** The value that the name has after a move: the one that was set first, the one that was set last, or a new volume's. */
type Outcome = 'first' | 'last' | 'default';

interface Row {
  /** The route below the volume, and the field of its body. */
  readonly route: readonly [string, string];
  readonly first: unknown;
  readonly last: unknown;
  readonly default: unknown;
  readonly after: Readonly<Record<Move, Outcome>>;
}

const FOLLOWS_THE_NAME: Row['after'] = {
  switch: 'last',
  rollback: 'last',
  switchover: 'last',
  'switchover and back': 'last',
  detach: 'last',
  restore: 'last',
};

const SETTINGS: Readonly<Record<Setting, Row>> = {
  foreignKeys: {
    route: ['settings', 'foreignKeys'],
    first: true,
    last: false,
    default: true,
    after: FOLLOWS_THE_NAME,
  },
  concurrentTransactions: {
    route: ['settings', 'concurrentTransactions'],
    first: false,
    last: true,
    default: false,
    after: FOLLOWS_THE_NAME,
  },
  maxBytes: {
    route: ['settings', 'maxBytes'],
    first: 2 ** 20,
    last: 2 ** 21,
    default: null,
    after: FOLLOWS_THE_NAME,
  },
  // The window belongs to one region, where it starts as the original's.
  windowMs: {
    route: ['window', 'windowMs'],
    first: 2 * HOUR_MS,
    last: 3 * HOUR_MS,
    default: 24 * HOUR_MS,
    after: {
      ...FOLLOWS_THE_NAME,
      switchover: 'first',
      'switchover and back': 'first',
      detach: 'first',
      restore: 'default',
    },
  },
  // An expiry stays with its name in a deployment. Every other move ends it, even if no client has said `never`.
  expiresAtMicros: {
    route: ['expiry', 'expiresInMs'],
    first: 4 * HOUR_MS,
    last: 5 * HOUR_MS,
    default: undefined,
    after: {
      switch: 'last',
      rollback: 'last',
      switchover: 'default',
      'switchover and back': 'default',
      detach: 'default',
      restore: 'default',
    },
  },
};

let regions: RealRegions;
let backups: string;

beforeAll(async () => {
  backups = await mkdtemp(join(tmpdir(), 'tidemark-settings-'));
  regions = await startRealRegions(['us', 'eu'], {
    deadlineFactor: 4,
    environment: { TIDEMARK_BACKUP: pathToFileURL(backups).href, TIDEMARK_BACKUP_VOLUMES: 'saved' },
  });
  await admin('us', 'POST', 'volumes', { name: 'parent' });
  const body = JSON.stringify({ stmt: { sql: 'CREATE TABLE t (id INTEGER PRIMARY KEY)' } });
  expect((await fetch(`${regions.us.url()}/parent/v1/execute`, { method: 'POST', body })).ok).toBe(true);
});

afterAll(async () => {
  await regions.destroy();
  await rm(backups, { recursive: true });
});

async function admin(region: RegionName, method: string, path: string, body?: object) {
  const response = await fetch(`${regions[region].url()}/-/${path}`, { method, body: JSON.stringify(body) });
  const last = JSON.parse((await response.text()).trim().split('\n').at(-1) ?? '');
  const error = response.ok ? last.error : last;
  if (error !== undefined) throw new Error(`${error.code}: ${error.message}`);
  return last;
}

async function settingsOf(region: RegionName, name: string): Promise<Record<string, unknown>> {
  const { volumes } = await admin(region, 'GET', 'tree');
  const listed = volumes.find((volume: { name: string }) => volume.name === name);
  // An expiry is set as a duration and listed as a time.
  listed.expiresAtMicros &&= Math.round((listed.expiresAtMicros / 1_000 - Date.now()) / HOUR_MS) * HOUR_MS;
  return Object.fromEntries(Object.entries(listed).filter(([key]) => !FACTS.includes(key)));
}

async function setAll(region: RegionName, name: string, which: 'first' | 'last'): Promise<void> {
  const before = await settingsOf(region, name);
  for (const [setting, row] of Object.entries(SETTINGS)) {
    const [path, field] = row.route;
    // A volume without an expiry cannot get one.
    if (setting in before) await admin(region, 'PUT', `volumes/${name}/${path}`, { [field]: row[which] });
  }
}

async function deploy(name: string): Promise<void> {
  for (const step of ['', '/follow', '/verify']) await admin('us', 'POST', `deployments/${name}${step}`, {});
}

async function replicate(name: string): Promise<void> {
  // On a busy machine, the request ends before the copy has caught up, and says so.
  await admin('us', 'POST', `global/${name}`, { to: 'eu' }).catch((error: Error) =>
    expect(error.message).toMatch(/has not caught up yet/),
  );
  await until(async () => (await admin('eu', 'GET', `global/${name}`)).state === 'replicating');
}

async function switchOver(name: string, from: RegionName, to: RegionName): Promise<void> {
  await admin(from, 'POST', `global/${name}/switchover`, { to });
}

async function detach(name: string, at: RegionName): Promise<[RegionName, string]> {
  await replicate(name);
  await setAll('us', name, 'last');
  await admin(at, 'POST', `global/${name}/detach`, {});
  return ['eu', name];
}

/** Each move sets the last values just before it takes the name away, and returns where the name leads then. */
const MOVES: readonly [Move, string, (name: string) => Promise<[RegionName, string]>][] = [
  [
    'switch',
    'switched',
    async (name) => {
      await deploy(name);
      await setAll('us', name, 'last');
      for (const step of ['switch', 'finish']) await admin('us', 'POST', `deployments/${name}/${step}`, {});
      return ['us', name];
    },
  ],
  [
    'rollback',
    'rolled-back',
    async (name) => {
      await deploy(name);
      await admin('us', 'POST', `deployments/${name}/switch`, {});
      await setAll('us', name, 'last');
      for (const step of ['rollback', 'finish']) await admin('us', 'POST', `deployments/${name}/${step}`, {});
      return ['us', name];
    },
  ],
  [
    'switchover',
    'moved',
    async (name) => {
      await replicate(name);
      await setAll('us', name, 'last');
      await switchOver(name, 'us', 'eu');
      return ['eu', name];
    },
  ],
  [
    'switchover and back',
    'returned',
    async (name) => {
      await replicate(name);
      await switchOver(name, 'us', 'eu');
      await setAll('eu', name, 'last');
      await switchOver(name, 'eu', 'us');
      return ['us', name];
    },
  ],
  ['detach', 'detached-by-primary', (name) => detach(name, 'us')],
  ['detach', 'detached-by-secondary', (name) => detach(name, 'eu')],
  [
    'restore',
    'saved',
    async (name) => {
      await admin('us', 'POST', `volumes/${name}/backup`, {});
      await setAll('us', name, 'last');
      await admin('us', 'POST', 'restores', { volume: name, name: 'restored' });
      return ['us', 'restored'];
    },
  ],
];

const cloneParent = (name: string) =>
  admin('us', 'POST', 'clones', { source: 'parent', name, expiresInMs: HOUR_MS, backup: true });

it('has a row for every setting that a volume shows or stores', async () => {
  await cloneParent('listed');
  const shown = Object.keys({ ...(await settingsOf('us', 'listed')), ...sqlSettingsOf({}) });
  expect(shown.sort()).toEqual(Object.keys(SETTINGS).sort());
});

it.each(MOVES)('has the settings of the table after a %s (%s)', async (move, name, run) => {
  await cloneParent(name);
  await setAll('us', name, 'first');
  const found = await settingsOf(...(await run(name)));
  const expected = Object.entries(SETTINGS).map(([setting, row]) => [setting, row[row.after[move]]]);
  expect(found).toEqual(Object.fromEntries(expected));
});

it('does not let a secondary region promise that a clone is kept', async () => {
  await cloneParent('copied');
  await replicate('copied');
  await expect(admin('eu', 'PUT', 'volumes/copied/expiry', { expiresInMs: null })).rejects.toThrow(
    /^WRONG_MODE/,
  );
});
