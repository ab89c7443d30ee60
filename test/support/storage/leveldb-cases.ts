/**
 * What a storage node assumes of its store, as cases on the real LevelDB. They run in the stores' contract test, and
 * as the arena of their mutants.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rename, rm, stat, symlink, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Level } from 'level';
import { KIB, MIB } from '../../../src/base/limits.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { LevelStore } from '../../../storage-node/adapters/level-store.ts';
import { listStore } from '../../../storage-node/adapters/store-listing.ts';

/** The smallest write buffer that LevelDB allows. */
const BUFFER_BYTES = 64 * KIB;
/** A call that wrongly does not wait gets this long to go ahead. A correct store passes with any value. */
const HEAD_START_MS = 200;

const between = (gte: string, lt: string): KvRange => ({ gte: Buffer.from(gte), lt: Buffer.from(lt) });
const put = (key: string, sizeBytes = 1): KvOp => ({
  type: 'put',
  key: Buffer.from(key),
  value: Buffer.alloc(sizeBytes),
});

class Rig {
  store!: LevelStore;
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  async open(): Promise<this> {
    await this.store?.close();
    this.store = await LevelStore.open(this.path, { isCompressed: false, writeBufferBytes: BUFFER_BYTES });
    return this;
  }

  write(...ops: KvOp[]): Promise<void> {
    return this.store.batch(ops, { sync: false });
  }

  async writeTable(...ops: KvOp[]): Promise<void> {
    await this.write(...ops);
    await this.store.flush();
  }

  async keys(query: Partial<KvRange> = {}): Promise<string> {
    const entries = await this.store.range({ ...between('a', '~'), ...query });
    return entries.map(({ key }) => Buffer.from(key).toString()).join(' ');
  }

  async files(kind: 'logs' | 'tables'): Promise<string[]> {
    return [...(await listStore(this.path))[kind].values()].sort().map((name) => join(this.path, name));
  }

  /** LevelDB never syncs a write-ahead log by itself. */
  async cutPower(): Promise<void> {
    await this.store.close();
    for (const log of await this.files('logs')) await truncate(log);
    await this.open();
  }
}

/** The files that the first flush of a new store creates. */
const [SECOND_LOG, FIRST_TABLE] = ['000004.log', '000005.ldb'];

/** All stores of a process share one background thread. This blocks it, in another store whose table is a pipe. */
async function blockCompactions(path: string): Promise<() => Promise<void>> {
  const other = await new Rig(path).open();
  execFileSync('mkfifo', [join(path, FIRST_TABLE)]);
  await other.write(put('a', BUFFER_BYTES));
  await other.write(put('b'));
  return async () => {
    await readFile(join(path, FIRST_TABLE));
    await other.store.close();
  };
}

/** Replaces a method of `Level` for its next call. */
function interceptOnce(name: 'iterator' | 'batch', replace: (call: () => never) => unknown): void {
  Object.assign(Level.prototype, {
    [name](this: Level, ...args: unknown[]) {
      Reflect.deleteProperty(Level.prototype, name);
      return replace(() => Reflect.apply(this[name], this, args) as never);
    },
  });
}

/** Keeps the next range's snapshot open until `release` resolves. */
function holdNextRange(release: Promise<unknown>): void {
  interceptOnce('iterator', (call) => {
    const iterator: { close(): Promise<void> } = call();
    const close = iterator.close.bind(iterator);
    return Object.assign(iterator, { close: () => release.then(close) });
  });
}

const failsWithoutItsTable = (query: Partial<KvRange>) => async (rig: Rig) => {
  for (const key of ['a', 'm', 'z'])
    await rig.writeTable(put(`${key}1`, 200 * KIB), put(`${key}2`, 200 * KIB));
  await rig.open();
  const [, middle = ''] = await rig.files('tables');
  await rename(middle, `${middle}.away`);
  await assert.rejects(rig.keys(query), { code: 'IO_ERROR' });
  await rename(`${middle}.away`, middle);
  assert.match(await rig.keys(query), /m/);
};

export const LEVELDB_CASES: Record<string, (rig: Rig) => Promise<void>> = {
  'a flush covers a batch that waits for room in LevelDB': async (rig) => {
    const unblock = await blockCompactions(`${rig.path}-other`);
    await rig.write(put('a', BUFFER_BYTES));
    await rig.write(put('b', BUFFER_BYTES));
    // Both write buffers are full. Once this batch has room, LevelDB adds all waiting calls to its group.
    const written = rig.write(put('c'));
    await sleep(HEAD_START_MS);
    const flushed = rig.store.flush();
    await sleep(HEAD_START_MS);
    await Promise.all([unblock(), written, flushed]);
    await rig.cutPower();
    assert.equal(await rig.keys(), 'a b c');
  },

  'a flush waits for its table, and later batches do not': async (rig) => {
    const unblock = await blockCompactions(`${rig.path}-other`);
    await rig.write(put('a'));
    const flushed = rig.store.flush().then(() => 'flushed');
    const first = await Promise.race([flushed, rig.write(put('b')).then(() => 'written')]);
    await Promise.all([unblock(), flushed]);
    await rig.cutPower();
    assert.deepEqual([first, await rig.keys()], ['written', 'a']);
  },

  'a flush fails if LevelDB cannot create the next log': async (rig) => {
    await rig.write(put('a'));
    await symlink('no/such/folder', join(rig.path, SECOND_LOG));
    await assert.rejects(rig.store.flush(), { code: 'IO_ERROR' });
  },

  'a flush fails, with the cause, if LevelDB cannot create the table': async (rig) => {
    await rig.write(put('a'));
    await mkdir(join(rig.path, FIRST_TABLE));
    await assert.rejects(rig.store.flush(), { code: 'IO_ERROR', message: new RegExp(FIRST_TABLE) });
  },

  'nothing is written or flushed after a failed batch': async (rig) => {
    interceptOnce('batch', () => Promise.reject(new Error('No space left on device')));
    await assert.rejects(rig.write(put('a', BUFFER_BYTES)), { code: 'DISK_FULL' });
    await assert.rejects(rig.write(put('b')), { code: 'DISK_FULL' });
    await assert.rejects(rig.store.flush(), { code: 'DISK_FULL' });
    assert.equal(await rig.keys(), '');
  },

  'batches apply in the order of their calls, and before the store closes': async (rig) => {
    const written = [MIB, 3, MIB, 2, 1].map((sizeBytes) => rig.write(put('a', sizeBytes)));
    await Promise.all([...written, rig.open()]);
    assert.equal((await rig.store.get(Buffer.from('a')))?.length, 1);
  },

  'closing waits for running reads, and refuses later ones': async (rig) => {
    await rig.write(...['a', 'b', 'c', 'd'].map((key) => put(key, MIB)));
    await sleep(0);
    const [keys] = await Promise.all([
      rig.keys(),
      rig.store.close(),
      assert.rejects(rig.keys(), { code: 'IO_ERROR' }),
    ]);
    assert.equal(keys, 'a b c d');
  },

  'a torn batch is lost whole': async (rig) => {
    await rig.write(put('a'));
    await rig.write(put('b'), put('c', BUFFER_BYTES));
    await rig.store.close();
    const [log = ''] = await rig.files('logs');
    await truncate(log, (await stat(log)).size - 1);
    await rig.open();
    assert.equal(await rig.keys(), 'a');
  },

  'what an opening has recovered is in tables': async (rig) => {
    await rig.write(put('a'));
    await rig.open();
    await rig.cutPower();
    assert.equal(await rig.keys(), 'a');
  },

  'a range of several fetches shows the store as it was at the call': async (rig) => {
    await rig.write(...['a', 'b', 'c', 'd'].map((key) => put(key, MIB)));
    const [keys] = await Promise.all([
      rig.keys(),
      rig.write({ type: 'del', key: Buffer.from('d') }, put('e')),
    ]);
    assert.equal(keys, 'a b c d');
  },

  'a slow read does not bring back an overwritten value': async (rig) => {
    await rig.writeTable(put('a'));
    await rig.writeTable(put('z'));
    await rig.writeTable(put('a'), put('k'), put('z'));
    holdNextRange(sleep(5 * HEAD_START_MS));
    const reading = rig.keys();
    await rig.writeTable(put('k', 3 * MIB));
    // With the snapshot open, this would keep both values of `k`, and end a table between them.
    await rig.store.reclaim(between('k', 'k'));
    await reading;
    // This would then move only the table with the newer value to the next level.
    await rig.store.reclaim(between('a', 'a'));
    assert.equal((await rig.store.get(Buffer.from('k')))?.length, 3 * MIB);
  },

  'no batch runs during a manual compaction': async (rig) => {
    const unblock = await blockCompactions(`${rig.path}-other`);
    const reclaimed = rig.store.reclaim(between('a', 'z'));
    const written = rig.write(put('a'));
    await sleep(HEAD_START_MS);
    const keys = await rig.keys();
    await Promise.all([unblock(), reclaimed, written]);
    assert.deepEqual([keys, await rig.keys()], ['', 'a']);
  },

  'a whole range fails if a table is unreadable': failsWithoutItsTable({}),
  'a range with a limit fails if a table is unreadable': failsWithoutItsTable({ limit: 3 }),
  'a reverse range fails if a table is unreadable': failsWithoutItsTable({ limit: 3, reverse: true }),
  'a range of keys fails if a table is unreadable': failsWithoutItsTable({ limit: 3, isKeysOnly: true }),
  'a range with a budget fails if a table is unreadable': failsWithoutItsTable({ enoughBytes: 500 * KIB }),

  'a key in an unreadable table does not count as absent': async (rig) => {
    await rig.writeTable(put('a'));
    await rig.open();
    for (const table of await rig.files('tables')) await rm(table);
    await assert.rejects(rig.store.get(Buffer.from('a')), { code: 'IO_ERROR' });
    await assert.rejects(rig.store.getMany([Buffer.from('a')]), { code: 'IO_ERROR' });
  },
};

export async function runCase(run: (rig: Rig) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-leveldb-'));
  const rig = await new Rig(join(folder, 'store')).open();
  try {
    await run(rig);
  } finally {
    await rig.store.close();
    await rm(folder, { recursive: true, force: true });
  }
}
