/** Which files of a folder are migrations, in which order they run, and which of their statements. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { findMigration, readFolder } from '../../../../../client/features/migrate/folder.ts';
import { scriptOf } from '../../../../../client/features/migrate/script.ts';
import { type Files, folderWith } from '../../../../support/features/migrate/migration-folder.ts';

const empty = (...names: string[]): Files => Object.fromEntries(names.map((name) => [name, '']));

async function namesIn(files: Files): Promise<string[]> {
  return (await readFolder(folderWith(files))).migrations.map(({ name }) => name);
}

async function firstScript(files: Files) {
  const { format, migrations } = await readFolder(folderWith(files));
  return scriptOf(format, migrations[0]!);
}

const plain = (text: string | Uint8Array) => firstScript({ '1_a.sql': text });
const sqlOf = (statements: readonly { sql: string }[]): string[] => statements.map(({ sql }) => sql.trim());

describe('a folder', () => {
  it.each([
    [['2_b', '10_c', '999999999_d', '1000000000_e']],
    [['0_init', '20240229235900_a', '20240301_b', '20240302000000_c']],
    [['V1__a', 'V1.2__b', 'V1.10__c', 'V2__d']],
  ])('runs %j in that order', async (names) => {
    expect(await namesIn(empty(...names.map((name) => `${name}.sql`)))).toEqual(names);
  });

  it('leaves out files that undo a migration, and hidden ones', async () => {
    const undoing = ['1_a.down.sql', '2_down_b.sql', '3_c_revert.sql', '._4_drill_down.sql'];
    const kept = ['1_a', '2_up_b', '3_c', '4_drill_down'];
    expect(await namesIn(empty(...undoing, ...kept.map((name) => `${name}.sql`)))).toEqual(kept);
  });

  it('lists the SQL files that do not run', async () => {
    const { ignored } = await readFolder(
      folderWith(empty('1_a.up.sql', '1_a.down.sql', '2_b.sql', 'seed.sql')),
    );
    expect(ignored).toEqual([expect.stringMatching(/2_b\.sql$/), expect.stringMatching(/seed\.sql$/)]);
  });

  it('needs --format if it has files of two tools', async () => {
    const path = folderWith({ '1_a.sql': '-- +goose Up', '2_b.sql': '-- migrate:up' });
    await expect(readFolder(path)).rejects.toMatchObject({ nextStep: expect.stringContaining('--format') });
    expect((await readFolder(path, { format: 'goose' })).journal).toBe('goose_db_version');
  });

  it.each([
    [empty('README.md'), /has no migrations/],
    [empty('01_a.up.sql', '1_b.up.sql'), /same version, 1/],
    [{ 'meta/_journal.json': '<<<<<<< HEAD' }, /not Drizzle's list/],
  ])('is refused: %j', async (files, message) => {
    await expect(readFolder(folderWith(files))).rejects.toThrow(message);
  });

  it('finds a migration by its name or number, if only one has it', async () => {
    const folder = await readFolder(folderWith(empty('001_a.sql', '002_b.sql', '002_c.sql')));
    for (const text of ['1', '001', '001_a', '001_a.sql'])
      expect(findMigration(folder, '--to', text).name).toBe('001_a');
    expect(() => findMigration(folder, '--to', '2')).toThrow(/several/);
    expect(() => findMigration(folder, '--to', '3')).toThrow(/no migration/);
  });
});

describe('a file', () => {
  const TEXT = "-- café\nCREATE TABLE a(x DEFAULT 'é\n');\n\nSELECT 1;\n";

  it.each([
    ['a byte-order mark', `\ufeff${TEXT}`],
    ['CRLF', TEXT.replaceAll('\n', '\r\n')],
    ['CR', TEXT.replaceAll('\n', '\r')],
    ['UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
  ])('with %s gives the same statements and lines', async (_, saved) => {
    expect((await plain(saved)).statements).toEqual([
      { sql: "CREATE TABLE a(x DEFAULT 'é\n')", line: 2 },
      { sql: 'SELECT 1', line: 5 },
    ]);
  });

  it.each([
    ['windows-1252', Buffer.from(TEXT, 'latin1')],
    ['utf-16le', Buffer.from(TEXT, 'utf16le')],
  ])('in %s needs --encoding, and has the checksum of its bytes', async (encoding, saved) => {
    await expect(plain(saved)).rejects.toMatchObject({
      message: expect.stringContaining('1_a.sql'),
      nextStep: expect.stringContaining('--encoding'),
    });
    const { migrations } = await readFolder(folderWith({ '1_a.sql': saved }), { encoding });
    expect(migrations.map(({ file }) => [file.text, file.checksum])).toEqual([
      [TEXT, createHash('sha256').update(saved).digest('hex')],
    ]);
  });

  it.each([
    ['-- Up\nSELECT 1;\n-- Down\nSELECT 2;', ['SELECT 1']],
    ['-- Up Migration\nSELECT 1;\n---- Down Migration ----\nSELECT 2;', ['SELECT 1']],
    ['-- +migrate Up\nSELECT 1;\n-- +migrate Down\nSELECT 2;', ['SELECT 1']],
    ['-- Up\nSELECT 1;\n-- +goose Down\nSELECT 2;', ['SELECT 1']],
    ['SELECT 1;\n-- //@UNDO\nSELECT 2;', ['SELECT 1']],
    ['SELECT 1;\n-- Rollback:\n-- DROP TABLE a;', ['SELECT 1']],
    ["/*\n-- Down\n*/ SELECT '\n-- Down\n'; SELECT 2", ["SELECT '\n-- Down\n'", 'SELECT 2']],
    ['-- migrate:up\nSELECT 1;\n  -- migrate:down\nSELECT 2;', ['SELECT 1']],
    [
      '-- +goose up\n-- +goose StatementBegin\nSELECT 1\n-- +goose StatementEnd\nSELECT 2;\n-- +goose Down\nSELECT 3;',
      ['SELECT 1', 'SELECT 2'],
    ],
    ['COMMIT; BEGIN; SELECT 1; END TRANSACTION; BEGIN;', ['SELECT 1']],
  ])('%j runs %j', async (text, expected) => {
    expect(sqlOf((await plain(text)).statements)).toEqual(expected);
  });

  it.each([
    ['SELECT 1;\n-- down\nSELECT 2;', /1_a\.sql:2: it is unclear/],
    ['-- Up\nSELECT 1;\n-- Undo the above\nSELECT 2;', /1_a\.sql:3: it is unclear/],
    ['\nBEGIN; SELECT 1;', /1_a\.sql:2: this BEGIN has no COMMIT/],
    ['BEGIN; SELECT 1; ROLLBACK;', /cannot roll itself back/],
    ['SELECT 1;\n-- +goose Up\n', /does not begin with/],
    ['-- +goose Up\n-- +goose ENVSUB ON\n', /environment variables/],
  ])('%j is refused', async (text, message) => {
    await expect(plain(text)).rejects.toThrow(message);
  });

  it('gets a notice if it is empty', async () => {
    expect((await plain('')).notices).toEqual([expect.stringContaining('no statement to run')]);
  });

  it('is refused if it is a program', async () => {
    await expect(firstScript({ '1_a.go': '', '2_b.sql': '-- +goose Up' })).rejects.toThrow(/is a program/);
  });

  it('runs a VACUUM only where it passes no other statement', async () => {
    const script = await plain(
      'VACUUM main; SELECT 1; VACUUM temp; PRAGMA journal_mode = WAL; SELECT 2; VACUUM',
    );
    expect([script.before, script.statements, script.after].map(sqlOf)).toEqual([
      ['PRAGMA journal_mode = WAL', 'VACUUM main'],
      ['SELECT 1', 'SELECT 2'],
      ['VACUUM'],
    ]);
    expect(script.notices).toHaveLength(3);
  });
});
