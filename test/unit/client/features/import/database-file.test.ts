/** A database file is read as SQLite reads it, by whichever path it is named. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished } from 'vitest';
import { DatabaseFile } from '../../../../../client/features/import/database-file.ts';
import { readDatabase } from '../../../../support/sqlite/database-files.ts';

/** Opens `shared/app.db`, to which `app.db` leads through another link. */
function linkedDatabase(script: string) {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  mkdirSync(join(folder, 'shared'));
  const database = new DatabaseSync(join(folder, 'shared/app.db'));
  onTestFinished(() => {
    if (database.isOpen) database.close();
    rmSync(folder, { recursive: true });
  });
  database.exec(`CREATE TABLE sale (note); INSERT INTO sale VALUES ('first'); ${script}`);
  symlinkSync('shared/app.db', join(folder, 'current.db'));
  symlinkSync('current.db', join(folder, 'app.db'));
  return { folder, database };
}

async function opened(folder: string): Promise<DatabaseFile> {
  const file = await DatabaseFile.open(join(folder, 'app.db'));
  onTestFinished(() => file.close());
  return file;
}

it.each([
  [
    'the commits in the log',
    "PRAGMA journal_mode = WAL; INSERT INTO sale VALUES ('second')",
    ['first', 'second'],
  ],
  [
    'the journal of an open transaction',
    "PRAGMA cache_size = 1; BEGIN; UPDATE sale SET note = 'open'; INSERT INTO sale VALUES (zeroblob(99999)), (zeroblob(99999))",
    ['first'],
  ],
])("applies %s beside a link's target", async (_, script, notes) => {
  const { folder } = linkedDatabase(script);
  writeFileSync(join(folder, 'sent.db'), Buffer.concat([...(await opened(folder)).chunks()]));
  expect(readDatabase(join(folder, 'sent.db'), 'SELECT note FROM sale').flat()).toEqual(notes);
});

it('sends a closed database out of WAL mode, so that the compute node need not ask for its log', async () => {
  const { folder, database } = linkedDatabase('PRAGMA journal_mode = WAL');
  database.close();
  const [head] = (await opened(folder)).chunks();
  expect([...head!.subarray(18, 20)]).toEqual([1, 1]);
});

it("notices a commit to the log beside a link's target", async () => {
  const { folder, database } = linkedDatabase('PRAGMA journal_mode = WAL');
  const file = await opened(folder);
  database.exec("INSERT INTO sale VALUES ('late')");
  expect(() => [...file.chunks()]).toThrow(/was modified while it was being read/);
});
