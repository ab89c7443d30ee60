/** The rules of the extent layer, as cases. They run in its unit test, and as the arena of their mutants. */
import assert from 'node:assert/strict';
import { Vault } from '../../../src/adapters/encryption/vault.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../src/log/lsn.ts';
import { EncryptedDisk } from '../../../storage-node/adapters/extents/encrypted-disk.ts';
import { after, allOfKind } from '../../../storage-node/core/api/keys.ts';
import { isChunkPointer } from '../../../storage-node/core/api/rows.ts';
import {
  ALL_PAGES,
  BODY_BYTES,
  bodyOf,
  deletions,
  ExtentRig,
  KEYS,
  PG,
  PLENTY,
  rowsPut,
  settle,
  span,
  VOLUME,
} from './extent-rig.ts';

type Cases = Readonly<Record<string, (rig: ExtentRig) => Promise<void>>>;

const PAGES = span(1, 40);
const [DEAD, LIVE] = [PAGES.slice(0, 30), PAGES.slice(30)];
const NO_TABLES = { list: async () => [], faultOf: async () => null };

export async function runCase(run: (rig: ExtentRig) => Promise<void>): Promise<void> {
  await run(await new ExtentRig().start());
}

/** Leaves one flushed file, of which a quarter is live. */
async function makeSparse(rig: ExtentRig): Promise<string> {
  await rig.put(rowsPut(PAGES, 1));
  await rig.put(...deletions(DEAD, 1));
  await rig.extents.parts.store.flush();
  return rig.fileNames[0] as string;
}

function change(rig: ExtentRig, edit: (bytes: Uint8Array) => Uint8Array): void {
  for (const [name, bytes] of rig.directory.files) rig.directory.files.set(name, edit(bytes));
}

export const WRITE_CASES: Cases = {
  'writes a commit once, and gives LevelDB only a pointer and a map': async (rig) => {
    const { sources } = await rig.commit(PAGES, 1);
    assert.deepEqual([await rig.pages(), await rig.chunks()], [PAGES, sources]);
    assert(rig.directory.sizeBytes < 1.5 * PAGES.length * BODY_BYTES);
    assert(rig.kv.sizeBytes < 0.5 * PAGES.length * BODY_BYTES);
  },

  'keeps a few rows in LevelDB, without a file': async (rig) => {
    await rig.put(rowsPut([1, 2], 1));
    assert.deepEqual([await rig.pages(), rig.fileNames], [[1, 2], []]);
  },

  'stores a row only when its body is durable': async (rig) => {
    const release = rig.hold('disk write');
    const written = rig.put(rowsPut(PAGES, 1));
    await settle();
    assert.equal(rig.kv.sizeBytes, 0);
    release();
    await written;
    assert.deepEqual(await rig.pages(), PAGES);
  },

  'points to a chunk only when it is durable': async (rig) => {
    const chunk = new Uint8Array(1_000).fill(1);
    const isPointer = (): boolean => isChunkPointer(Reflect.get(rig.logged(1, chunk), 'value'));
    const release = rig.hold('disk write');
    const written = rig.extents.write(VOLUME, PG, chunk);
    await settle();
    assert.equal(isPointer(), false);
    release();
    await written;
    assert.equal(isPointer(), true);
  },

  'writes no sector twice, even after a torn write': async (rig) => {
    await rig.put(rowsPut(span(1, 5), 1));
    await rig.put(rowsPut(span(6, 5), 1));
    await rig.extents.parts.store.flush();
    rig.hold('disk write');
    void rig.put(rowsPut(span(11, 20), 1));
    await settle();
    await rig.cutPower();
    await rig.put(rowsPut(span(11, 5), 2));
    assert.deepEqual([await rig.pages(), rig.fileNames.length, rig.extents.losses], [span(1, 15), 2, []]);
  },

  'caches no map that a batch replaced during its read': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    await rig.start();
    const release = rig.hold('store read');
    const reading = rig.extents.range({
      ...KEYS.pagesBetween(1 as PageNumber, 2 as PageNumber),
      rows: 'only',
    });
    await rig.put(rowsPut(span(41, 5), 2));
    release();
    await reading;
    await rig.put(rowsPut(span(46, 5), 3));
    assert.deepEqual(await rig.pages(), span(1, 50));
  },
};

export const DAMAGE_CASES: Cases = {
  'reports a damaged body, and only that': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    change(rig, (bytes) => bytes.with(BODY_BYTES + 5, 255));
    assert.deepEqual(await rig.pages(), PAGES.with(1, -2));
  },

  'reads the neighbours of an unreadable sector': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    rig.directory.unreadable.add(`${rig.fileNames[0]}/0`);
    assert.deepEqual(
      await rig.pages(),
      PAGES.map((page) => (page <= 6 ? -page : page)),
    );
  },

  'reports a missing or short file at every start until its pages are repaired': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    const lost = KEYS.pagesBetween(1 as PageNumber, 40 as PageNumber);
    change(rig, (bytes) => bytes.subarray(0, 2_048));
    for (const isMissing of [false, true]) {
      if (isMissing) rig.directory.files.clear();
      await (await rig.start()).collect();
      await rig.start();
      assert.deepEqual(
        rig.extents.losses.map(({ range }) => range),
        [lost],
      );
      await rig.extents.acceptLosses();
      assert.deepEqual((await rig.start()).extents.losses, []);
    }
  },

  'suspects the whole segment if a summary is damaged': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    rig.damage('file', 11);
    assert.deepEqual(
      (await rig.start()).extents.losses.map(({ range }) => range),
      [ALL_PAGES],
    );
  },

  'never takes a damaged map for an empty one': async (rig) => {
    await rig.put(rowsPut(span(1, 100), 1));
    rig.damage('map', 3);
    await rig.start();
    await assert.rejects(rig.pages(), { code: 'CORRUPT' });
    await assert.rejects(rig.extents.batch([rowsPut(PAGES, 2)], { sync: false }), { code: 'CORRUPT' });
    const { losses } = (await rig.start()).extents;
    assert.deepEqual(
      losses.map(({ range }) => range),
      [KEYS.pagesBetween(0 as PageNumber, 63 as PageNumber)],
    );
    assert.deepEqual(await rig.pages(), span(64, 37));
  },

  'follows no damaged pointer': async (rig) => {
    await rig.commit(PAGES, 1);
    rig.damage('chunk', 8);
    assert.deepEqual(
      await rig.chunks(),
      rig.kv.rangeNow(allOfKind('chunk')).map(({ value }) => value),
    );
  },

  'lets the scrub find a file that shrinks while the node runs': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    const tables = rig.extents.withChecks(NO_TABLES);
    const faults = async () => Promise.all((await tables.list()).map(({ name }) => tables.faultOf(name)));
    assert.deepEqual(await faults(), [null]);
    change(rig, (bytes) => bytes.subarray(0, 1_000));
    assert.deepEqual(await faults(), ['bytes from 1000 on']);
  },
};

export const COLLECTION_CASES: Cases = {
  'deletes a file that nothing points to, with its summary': async (rig) => {
    await rig.commit(PAGES, 1);
    await rig.put(...deletions(PAGES, 1));
    await rig.collector.deleteDead(PLENTY);
    assert.equal(rig.fileNames.length, 1);
    await rig.put({ type: 'del', key: KEYS.chunk(1 as Lsn) });
    await rig.collector.deleteDead(PLENTY);
    assert.deepEqual([rig.fileNames, rig.kv.sizeBytes], [[], 0]);
  },

  'deletes a file only after a flush': async (rig) => {
    await makeSparse(rig);
    rig.hold('store flush');
    void rig.collect();
    await settle();
    await rig.cutPower();
    assert.deepEqual([await rig.pages(), rig.extents.losses], [LIVE, []]);
  },

  'points to moved bytes only when they are durable': async (rig) => {
    await makeSparse(rig);
    rig.hold('disk write');
    void rig.collect();
    await settle();
    assert.deepEqual(await rig.pages(), LIVE);
  },

  'moves a chunk together with the rows within it': async (rig) => {
    const name = await makeSparse(rig);
    const { sources } = await rig.commit(span(41, 20), 2);
    await rig.collect();
    await rig.cutPower();
    assert(!rig.fileNames.includes(name) && rig.directory.sizeBytes <= 4_096);
    assert.deepEqual([await rig.pages(), await rig.chunks()], [span(31, 30), sources]);
  },

  'revives nothing that is deleted during a move': async (rig) => {
    await makeSparse(rig);
    await rig.commit(span(41, 5), 2);
    const release = rig.hold('disk write');
    const collected = rig.collect();
    await settle();
    await rig.put({ type: 'del', key: KEYS.chunk(2 as Lsn) }, ...deletions(span(41, 5), 2));
    release();
    await collected;
    assert.deepEqual([await rig.pages(), await rig.chunks()], [LIVE, []]);
  },

  'waits for the pointers that are still queued': async (rig) => {
    const chunk = new Uint8Array(1_000).fill(1);
    await rig.extents.write(VOLUME, PG, new Uint8Array(1_000));
    await rig.extents.write(VOLUME, PG, chunk);
    rig.writer.put([rig.logged(1, chunk)]);
    await rig.collector.deleteDead(PLENTY);
    await rig.writer.written();
    assert.deepEqual(await rig.chunks(), [chunk]);
  },

  'lets nothing new point to a file that it is deleting': async (rig) => {
    const late = rowsPut(PAGES, 1);
    const chunk = late.sources[0] as Uint8Array;
    await rig.extents.write(VOLUME, PG, chunk);
    const release = rig.hold('store flush');
    const collected = rig.collect();
    await settle();
    await rig.put(rig.logged(1, chunk), late);
    release();
    await collected;
    assert.deepEqual([await rig.pages(), await rig.chunks()], [PAGES, [chunk]]);
  },

  'repeats a read that a move has overtaken': async (rig) => {
    for (const read of [() => rig.pages(), () => rig.chunks()]) {
      await makeSparse(rig);
      await rig.commit(span(41, 5), 2);
      const expected = await read();
      const release = rig.hold('store read');
      const reading = read();
      await rig.collect();
      release();
      assert.deepEqual(await reading, expected);
    }
  },

  'keeps a chunk that only the journal points to until the replay has ended': async (rig) => {
    const chunk = new Uint8Array(1_000).fill(1);
    await rig.extents.write(VOLUME, PG, chunk);
    const journaled = rig.logged(1, chunk);
    assert(journaled.type === 'put');
    rig.isReplayed = false;
    await (await rig.cutPower()).collect();
    const [found] = await rig.extents.range({
      gte: journaled.key,
      lt: after(journaled.key),
      pointer: journaled.value,
    });
    assert.deepEqual(found?.value, chunk);
  },

  'stops a move when the rest does not fit on the disk, and resumes later': async (rig) => {
    const name = await makeSparse(rig);
    const spare = [1e9, 1e9];
    await rig.collect({ ...PLENTY, spareBytes: () => spare.shift() ?? 0 });
    assert.deepEqual(rig.fileNames, [name]);
    await rig.collect();
    assert.deepEqual([await rig.pages(), rig.fileNames.includes(name)], [LIVE, false]);
  },

  'keeps a file that it cannot read for now': async (rig) => {
    rig.directory.unreadable.add(`${await makeSparse(rig)}/7`);
    await rig.collect();
    rig.directory.unreadable.clear();
    assert.deepEqual(await rig.pages(), LIVE);
  },

  'rewrites a file whose dead bytes it cannot read': async (rig) => {
    await rig.put(rowsPut(PAGES, 1));
    await rig.put(...deletions(PAGES.slice(2, -2), 1));
    const [name] = rig.fileNames;
    rig.directory.unreadable.add(`${name}/3`);
    await rig.collect();
    assert.deepEqual(
      [rig.fileNames.includes(name as string), await rig.pages()],
      [false, PAGES.toSpliced(2, PAGES.length - 4)],
    );
  },

  'tries a file whose live bytes it cannot read less and less often': async (rig) => {
    rig.directory.unreadable.add(`${await makeSparse(rig)}/7`);
    for (let pass = 0; pass < 40; pass += 1) await rig.collect();
    assert.equal(rig.unreadableWarnings, 6);
  },

  'erases the dead bytes of a volume that is gone, however few, and touches no other': async (rig) => {
    await rig.put(rowsPut(PAGES, 1, true, 'other000' as VolumeId));
    const [other] = rig.fileNames;
    await rig.put(rowsPut(PAGES, 2));
    await rig.put(...deletions([1], 2));
    const holds = (): boolean =>
      [...rig.directory.files.values()].some((bytes) =>
        Buffer.from(bytes).includes(Buffer.from(bodyOf(1, 2))),
      );
    assert(holds());
    for await (const _ of rig.collector.erase((volume) => volume === VOLUME, PLENTY));
    assert.deepEqual([holds(), rig.fileNames[0], await rig.pages()], [false, other, PAGES.slice(1)]);
  },
};

export const ENCRYPTION_CASES: Cases = {
  'binds each encrypted frame to its file and its position': async (rig) => {
    const vault = Vault.create();
    await rig.start((disk) => new EncryptedDisk(disk, vault));
    await rig.put(rowsPut(PAGES, 1));
    assert.deepEqual(await rig.pages(), PAGES);
    const { files } = rig.directory;
    const [name, bytes] = [...files][0] as [string, Uint8Array];
    assert(!Buffer.from(bytes).includes(Buffer.from(bodyOf(1, 1).subarray(0, 16))));
    const opens = async (file: string, offset: number): Promise<boolean> =>
      (await rig.extents.parts.files.disk.read(file, offset, 10))?.some((byte) => byte !== 0) === true;
    files.set('copy', bytes);
    files.set(name, bytes.slice().copyWithin(0, 512, 1_024));
    assert.deepEqual(
      [await opens(name, 600), await opens(name, 0), await opens('copy', 600)],
      [true, false, false],
    );
  },
};
