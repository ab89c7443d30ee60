/** Cleans the files that another SQLite has written, which must then read them as before. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { expect, it, onTestFinished } from 'vitest';
import { LivePages, type OwnerHints } from '../../../../../compute-node/engine/database-file/live-pages.ts';
import { exportPages } from '../../../../../compute-node/engine/export-database.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const PAGE = 4_096;
const pageOf = (file: Buffer, page: number): Buffer => file.subarray((page - 1) * PAGE, page * PAGE);
const pagesOf = (file: Buffer): number[] => Array.from({ length: file.length / PAGE }, (_, at) => at + 1);

async function opened(file: Buffer, hints?: OwnerHints) {
  const reads: number[] = [];
  const read = async (pages: readonly number[]) => {
    reads.push(...pages);
    return pages.map((page) => ({ page: toPageNumber(page), data: pageOf(file, page) }));
  };
  const live = await LivePages.open(read, pageOf(file, 1), hints);
  /** Writes the cleaned pages into a copy of `base`, one at a time. */
  const copy = async (pages: Iterable<number>, base: Buffer = Buffer.alloc(0)): Promise<Buffer> => {
    const result = Buffer.concat([base], file.length);
    for (const page of pages) pageOf(result, page).set((await live.clean(await read([page])))[0]!.data);
    return result;
  };
  return { live, reads, copy };
}

const cleaned = async (file: Buffer): Promise<Buffer> => (await opened(file)).copy(pagesOf(file));

/** Returns the replica of `before` after an update, which knows only of the pages whose bytes differ. */
async function updated(replica: Buffer, before: Buffer, after: Buffer, hints?: OwnerHints) {
  const { live, copy, reads } = await opened(after, hints);
  const changed = pagesOf(after).filter((page) => !pageOf(after, page).equals(pageOf(before, page)));
  const sent = await live.differingFrom((await opened(before)).live, changed);
  return { bytes: await copy(sent, replica), reads, sent };
}

function database(schema: string) {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-live-'));
  const path = join(folder, 'source.db');
  const db = new Database(path);
  onTestFinished(() => {
    db.close();
    rmSync(folder, { recursive: true });
  });
  const run = (sql: string): Buffer => {
    db.exec(sql);
    return readFileSync(path);
  };
  const contents = (from: typeof db): string =>
    JSON.stringify(from.prepare('SELECT id, hex(v) FROM t UNION ALL SELECT id, hex(v) FROM w').raw().all());
  let copies = 0;
  const expectSame = (file: Buffer): void => {
    const copyPath = join(folder, `${copies++}.db`);
    writeFileSync(copyPath, file);
    const copy = new Database(copyPath);
    expect(copy.prepare('PRAGMA integrity_check').raw().all()).toEqual([['ok']]);
    expect(contents(copy) === contents(db)).toBe(true);
    copy.close();
  };
  const first = run(`PRAGMA secure_delete = OFF; PRAGMA synchronous = OFF; ${schema};
    CREATE TABLE t(id INTEGER PRIMARY KEY, v); CREATE TABLE w(id, v, PRIMARY KEY (id, v)) WITHOUT ROWID`);
  return { run, first, expectSame };
}

const SIZES = [0, 1, 2, 3, 9, 40, 300, 990, 1_100, 4_070, 4_200, 4_600, 6_000, 8_200, 8_700, 20_000];
const SEEDS = Array.from({ length: Number(process.env.LIVE_PAGES_SEEDS ?? 6) }, (_, at) => at + 1);

it.each(SEEDS)('keeps all rows and no deleted byte, in copies and in updates, with seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  const { run, first, expectSame } = database(`PRAGMA auto_vacuum = ${seed % 3}`);
  // A byte of this value is in no header, pointer or size of so small a file twice in a row.
  const [SECRET, TRACE] = ['~', '~~~'];
  const change = (letters: readonly string[]): string => {
    const [table, id] = [random.pick(['t', 'w']), random.below(24)];
    const value = `substr(printf('%.20000c', '${random.pick(letters)}'), 1, ${random.pick(SIZES)})`;
    const remove = `DELETE FROM ${table} WHERE id = ${id}`;
    return random.pick([
      remove,
      `${remove}; INSERT INTO ${table} VALUES (${id}, ${value})`,
      `${remove}; INSERT INTO ${table} VALUES (${id}, ${value})`,
      `UPDATE ${table} SET v = ${value} WHERE id = ${id}`,
      `UPDATE ${table} SET v = substr(v, 1, length(v) - 1) || 'z' WHERE id = ${id}`,
    ]);
  };
  const changes = (count: number, ...letters: string[]): string =>
    `BEGIN; ${Array.from({ length: count }, () => change(letters)).join(';')}; COMMIT`;
  run(`${seed % 2 === 0 ? 'CREATE INDEX i ON t(v);' : ''} ${changes(150, SECRET, SECRET, 'a')}`);
  let before = run(`DELETE FROM t WHERE instr(v, '${SECRET}'); DELETE FROM w WHERE instr(v, '${SECRET}')`);
  expect(before.includes(TRACE)).toBe(true);
  let replica = (await updated(await cleaned(first), first, before)).bytes;
  for (let round = 0; round < 40; round += 1) {
    const after = run(changes(1 + random.below(6), 'a', 'a', 'b'));
    const whole = await cleaned(after);
    replica = (await updated(replica, before, after)).bytes;
    expect(whole.includes(TRACE) || replica.includes(TRACE)).toBe(false);
    const isUnused = (page: number): boolean => pageOf(whole, page).every((byte) => byte === 0);
    const stale = pagesOf(whole).filter(
      (page) => !pageOf(whole, page).equals(pageOf(replica, page)) && !isUnused(page),
    );
    expect(stale).toEqual([]);
    if (round % 10 === 0) for (const file of [whole, replica]) expectSame(file);
    before = after;
  }
});

it('sends a free page again when it returns to use with the same bytes', async () => {
  const { run, expectSame } = database('');
  const insert = "INSERT INTO t VALUES (1, printf('%.60000c', 'a'))";
  const before = run(`${insert}; DELETE FROM t`);
  const after = run(insert);
  expectSame((await updated(await cleaned(before), before, after)).bytes);
});

it('searches only once for the row of a last page that is overwritten in place', async () => {
  const { run, expectSame } = database('');
  run(
    `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400) INSERT INTO t SELECT i, printf('%.3000c', 'a') FROM n`,
  );
  const before = run(`UPDATE t SET v = printf('%.9000c', 'b') WHERE id = 1`);
  const after = run(`UPDATE t SET v = printf('%.8999cz', 'b') WHERE id = 1`);
  const hints = new Map<number, number>();
  const replica = await cleaned(before);
  const searched = await updated(replica, before, after, hints);
  const hinted = await updated(replica, before, after, hints);
  expect([searched.reads.length > 400, hinted.reads.length < 20, hinted.sent.size]).toEqual([true, true, 2]);
  expectSame(hinted.bytes);
});

it('clears nothing by a free list that is damaged', async () => {
  const file = database('').run('INSERT INTO t VALUES (1, zeroblob(20000)); DELETE FROM t');
  const trunk = pageOf(file, file.readUInt32BE(32));
  trunk.writeUInt32BE(2, 8 + 4 * trunk.readUInt32BE(4));
  trunk.writeUInt32BE(trunk.readUInt32BE(4) + 1, 4);
  await expect(opened(file)).rejects.toMatchObject({ code: 'CORRUPT' });
});

it('exports none of the rows that a volume has deleted', async () => {
  const h = await CoreHarness.create();
  h.ok(
    h.connect(),
    'CREATE TABLE note(body TEXT)',
    "INSERT INTO note VALUES ('Welcome')",
    "INSERT INTO note SELECT 'private-' || value || '@example.org' FROM generate_series(1, 500)",
    "DELETE FROM note WHERE body <> 'Welcome'",
  );
  const chunks = [];
  for await (const chunk of exportPages(h.volume, h.volume.headLsn, () => {})) chunks.push(chunk);
  const file = Buffer.concat(chunks);
  expect([file.includes('Welcome'), file.includes('private-')]).toEqual([true, false]);
});
