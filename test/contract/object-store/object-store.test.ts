/** The contract of every object store, tested on a directory, a real S3 server and the simulator's store. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DirectoryStore } from '../../../src/adapters/object-store/directory-store.ts';
import { openObjectStore } from '../../../src/adapters/object-store/open.ts';
import { GIB, MIB } from '../../../src/base/limits.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import { MemoryObjectStore } from '../../support/features/backup/memory-object-store.ts';
import {
  hasS3Server,
  S3_ENVIRONMENT,
  type S3Server,
  startS3Server,
} from '../../support/network/s3-server.ts';

const BYTE = Uint8Array.of(1);
const OTHER_DISK = '/dev/shm';
const hasOtherDisk = ![undefined, statSync(tmpdir()).dev].includes(
  statSync(OTHER_DISK, { throwIfNoEntry: false })?.dev,
);

function contract(open: (name: string) => Promise<ObjectStore>): void {
  it('gives back what it was given, until that is deleted', async () => {
    const store = await open('with blanks and ü');
    const bytes = randomBytes(3 * MIB);
    expect(await store.get('a/b/c')).toBeNull();
    await store.put('a/b/c', bytes);
    expect(bytes.equals((await store.get('a/b/c')) as Uint8Array)).toBe(true);
    await store.delete('a/b/c');
    await store.delete('a/b/c');
    expect(await store.get('a/b/c')).toBeNull();
  });

  it('lists what lies directly in a folder', async () => {
    const store = await open('listed');
    expect(await store.list('a')).toEqual({ objects: [], folders: [] });
    for (const key of ['a/1', 'a/b/2', 'a/b/c/3', 'ab/4']) await store.put(key, BYTE);
    expect(await store.list('a')).toEqual({ objects: ['1'], folders: ['b'] });
  });
}

describe('objects in memory', () => contract(async () => new MemoryObjectStore()));

describe('a directory', () => {
  let folder: string;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'tidemark-objects-'));
  });
  afterAll(() => rm(folder, { recursive: true }));

  contract((name) => openObjectStore(join(folder, name)));

  it('leaves the last free space of a disk to storage nodes', async () => {
    const store = new DirectoryStore(folder, async () => ({ freeBytes: 900 * MIB, totalBytes: 100 * GIB }));
    await expect(store.put('full', BYTE)).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect(await store.get('full')).toBeNull();
  });

  it.skipIf(!hasOtherDisk)(
    `does not write under the mount point of a share that is gone (needs ${OTHER_DISK})`,
    async () => {
      const share = await mkdtemp(join(OTHER_DISK, 'tidemark-share-'));
      onTestFinished(() => rm(share, { recursive: true }));
      const mount = join(folder, 'mount');
      const store = new DirectoryStore(mount, async () => ({ freeBytes: 90 * GIB, totalBytes: 100 * GIB }));
      await symlink(share, mount);
      await store.put('a/1', BYTE);

      await rm(mount);
      await expect(store.put('a/2', BYTE)).rejects.toThrow(/is no longer available/);
      await mkdir(mount);
      await expect(store.put('2', BYTE)).rejects.toThrow(/is no longer available/);
      expect(await readdir(mount)).toEqual([]);

      await rm(mount, { recursive: true });
      await symlink(share, mount);
      await store.put('a/2', BYTE);
      expect((await store.list('a')).objects).toHaveLength(2);
    },
  );

  it('does not mistake an unreadable location for an empty one', async () => {
    await writeFile(join(folder, 'file'), '');
    await expect(new DirectoryStore(join(folder, 'file')).list('a')).rejects.toThrow(
      /cannot be read: ENOTDIR/,
    );
  });
});

describe.skipIf(!hasS3Server)('a bucket (skipped where SeaweedFS is not installed)', () => {
  let server: S3Server;
  beforeAll(async () => {
    for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
    server = await startS3Server();
  });
  afterAll(() => server?.stop());

  contract((name) => openObjectStore(server.urlOf(name)));

  it('lists more objects than one response holds', async () => {
    const store = await openObjectStore(server.urlOf('many'));
    const names = Array.from({ length: 1_010 }, (_, i) => String(i));
    for (let at = 0; at < names.length; at += 10)
      await Promise.all(names.slice(at, at + 10).map((name) => store.put(`a/${name}`, BYTE)));
    expect(new Set((await store.list('a')).objects)).toEqual(new Set(names));
    const later = names.filter((name) => name > '10');
    expect(new Set((await store.list('a', '10')).objects)).toEqual(new Set(later));
  });

  it('says what to do about a bucket that is not there, and about wrong credentials', async () => {
    const missing = await openObjectStore(server.urlOf('', 'no-such-bucket'));
    await expect(missing.list('a')).rejects.toMatchObject({
      nextStep: expect.stringContaining('Create the bucket'),
    });
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'another');
    const refused = await openObjectStore(server.urlOf(''));
    await expect(refused.get('a')).rejects.toMatchObject({
      nextStep: expect.stringContaining('AWS_SECRET_ACCESS_KEY'),
    });
  });
});

it('gives each of many uploads to S3 a connection, so that none waits for one', async () => {
  const UPLOADS = 128;
  const held: ServerResponse[] = [];
  const server = createServer((request, response) => {
    request.resume();
    if (held.push(response) === UPLOADS) for (const each of held) each.end();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
  });
  const { port } = server.address() as AddressInfo;
  const store = await openObjectStore(`s3://bucket/many?endpoint=http://127.0.0.1:${port}`);
  await Promise.all(Array.from({ length: UPLOADS }, (_, i) => store.put(String(i), BYTE)));
  expect(held).toHaveLength(UPLOADS);
});
