import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { homeOf, kinshipOf } from '../../../../../compute-node/features/protections/home.ts';
import { decide, type OwnSettings } from '../../../../../compute-node/features/protections/rules.ts';
import { clusterNameOf } from '../../../../../src/adapters/cluster-names.ts';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { type Home, type Protections, UNPROTECTED } from '../../../../../src/register/protections.ts';

const HOME: Home = { clusterName: 'shop', hostName: '', addresses: ['a:1', 'b:1'] };
const BACKUP = {
  url: '/store',
  keepMs: 365 * DAY_MS,
  volumes: ['main', 'app-*'],
  isEncrypted: false,
  isUsed: true,
  home: HOME,
};
const BACKED_UP: Protections = { ...UNPROTECTED, backup: BACKUP };
const SIGNED = { areSigned: true, audience: 'db', issuer: 'ops' };
const CLOSED: Protections = { ...UNPROTECTED, tokens: { audience: 'db', issuer: 'ops' } };

function start(record: Protections, own: Partial<OwnSettings> = {}) {
  const { home = HOME } = own;
  const bare = { tokens: null, backup: {}, hasMasterKey: false, overridden: [] };
  return decide(record, { ...bare, home, kinshipTo: (recorded) => kinshipOf(home, recorded), ...own });
}

describe('tokens', () => {
  it('are required of every node that serves clients, once one has checked them', () => {
    expect(start(UNPROTECTED).record).toEqual(UNPROTECTED);
    expect(start(UNPROTECTED, { tokens: SIGNED }).record).toEqual(CLOSED);
    expect(() => start(CLOSED)).toThrow('requires tokens');
    expect(() => start(CLOSED, { overridden: ['backup', 'encryption'] })).toThrow('requires tokens');
    expect(start(CLOSED, { tokens: undefined }).record).toEqual(CLOSED);
    expect(start(CLOSED, { overridden: ['tokens'] }).record).toEqual(UNPROTECTED);
  });

  it('keep their audience and issuer', () => {
    expect(() => start(CLOSED, { tokens: { ...SIGNED, audience: '' } })).toThrow('no --auth-audience');
    expect(() => start(CLOSED, { tokens: { ...SIGNED, issuer: '' } })).toThrow('no --auth-issuer');
    expect(start(CLOSED, { tokens: { areSigned: false, audience: '', issuer: '' } }).record).toEqual(CLOSED);
  });
});

describe('a backup', () => {
  it('is taken from the record, and any start may strengthen it', () => {
    for (const backup of [{}, { url: '/store' }])
      expect(start(BACKED_UP, { backup })).toEqual({ record: BACKED_UP, backup: BACKUP });
    const more = { keepMs: 400 * DAY_MS, volumes: ['m*', 'a*'] };
    expect(start(BACKED_UP, { backup: more }).record.backup).toEqual({ ...BACKUP, ...more });
  });

  it.each([
    [{ url: '/other' }, 'backs up to /store'],
    [{ keepMs: 35 * DAY_MS }, '365 days'],
    [{ volumes: ['main', 'app-1*'] }, 'volumes app-*'],
  ])('is weakened only by an override: %j', (weaker, message) => {
    const backup = { url: '/store', ...weaker };
    expect(() => start(BACKED_UP, { backup })).toThrow(message);
    const { record } = start(BACKED_UP, { backup, overridden: ['backup'] });
    expect(record.backup).toEqual({ ...BACKUP, ...weaker, isUsed: false });
  });

  it('ends by an override that has no backup settings', () => {
    expect(start(BACKED_UP, { overridden: ['backup'] })).toEqual({ record: UNPROTECTED, backup: null });
    expect(() => start(BACKED_UP, { overridden: ['backup'], backup: { keepMs: DAY_MS } })).toThrow('end it');
  });

  it('gets another store freely while its own has never worked', () => {
    const mistyped = { ...UNPROTECTED, backup: { ...BACKUP, isUsed: false } };
    expect(start(mistyped, { backup: { url: '/other' } }).backup?.url).toBe('/other');
  });

  it('needs the master key if it or the cluster is encrypted', () => {
    const { record } = start(BACKED_UP, { hasMasterKey: true });
    for (const encrypted of [record, { ...BACKED_UP, isEncrypted: true }])
      expect(() => start(encrypted)).toThrow('no master key');
    expect(start({ ...UNPROTECTED, isEncrypted: true }).record.isEncrypted).toBe(true);
  });
});

describe('a cluster in another place', () => {
  const moved = { ...HOME, addresses: ['c:1', 'd:1'] };
  const renamed = { ...HOME, clusterName: 'staging' };
  const staging = { ...moved, clusterName: 'staging' };

  it.each([moved, renamed, staging])('writes to the store only when told: %j', (home) => {
    const backup = { url: '/store' };
    expect(() => start(BACKED_UP, { home, backup })).toThrow('moved, renamed or copied');
    expect(start(BACKED_UP, { home, backup, overridden: ['backup'] }).backup).toMatchObject({
      home,
      keepMs: BACKUP.keepMs,
    });
    expect(start(BACKED_UP, { home, backup: { url: '/own' } }).backup).toMatchObject({ url: '/own', home });
  });

  it('never inherits the store, and starts without one only as a declared copy', () => {
    for (const home of [moved, renamed]) expect(() => start(BACKED_UP, { home })).toThrow('or copied');
    expect(start(BACKED_UP, { home: staging })).toEqual({ record: BACKED_UP, backup: null });
  });

  it('is at home while it keeps one address', () => {
    const home = { ...HOME, addresses: ['a:1', 'd:1'] };
    expect(start(BACKED_UP, { home }).backup).toEqual({ ...BACKUP, home });
  });

  it('is told from its directory', () => {
    const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const homeIn = (name: string): Home => homeOf(clusterNameOf(join(folder, name)), []);
    for (const name of ['data', 'copy']) mkdirSync(join(folder, name));
    const recorded = homeIn('data');
    expect(kinshipOf(homeIn('copy'), recorded)).toBe('copy');
    renameSync(join(folder, 'data'), join(folder, 'renamed'));
    expect(kinshipOf(homeIn('renamed'), recorded)).toBe('same');
    expect(kinshipOf(homeIn('copy'), recorded)).toBe('elsewhere');
    renameSync(join(folder, 'copy'), join(folder, 'data'));
    expect(kinshipOf(homeIn('data'), recorded)).toBe('same');
    expect(kinshipOf({ ...homeIn('data'), hostName: 'another machine' }, recorded)).toBe('elsewhere');
  });
});
