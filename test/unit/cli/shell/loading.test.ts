/** What the shell loads from files, through a server whose engine is in memory. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';
import { ShellHarness } from '../../../support/clients/shell-harness.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-loading-'));
const server = await startTestServer();
let shell: ShellHarness;

beforeEach(async () => {
  shell = await ShellHarness.open(server.url.replace(/^http/, 'ws'), { mode: 'csv', headers: true });
  await ok('DROP TABLE IF EXISTS a; DROP TABLE IF EXISTS b;');
  return () => shell.close();
});
afterAll(async () => {
  await server.close();
  rmSync(folder, { recursive: true });
});

async function ok(script: string): Promise<string> {
  const result = await shell.script(script);
  expect(result.ok, result.err).toBe(true);
  return result.out;
}

function fileOf(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

describe.each(['csv', 'json'])('blobs in %s', (mode) => {
  const exported = async (): Promise<string> =>
    fileOf(`a.${mode}`, await ok(`.mode ${mode}\nSELECT * FROM a;`));
  const differences = (): Promise<string> =>
    ok('.mode csv\nSELECT count(*) AS n FROM (SELECT * FROM a EXCEPT SELECT * FROM b);');

  it('read back into columns that are declared as blobs or vectors', async () => {
    const columns = '(id INT, hash BLOB, uuid BINARY(2), v F32_BLOB(1), w FLOAT32(1), word TEXT, note BLOB)';
    await ok(`CREATE TABLE a ${columns}; CREATE TABLE b ${columns};
      INSERT INTO a VALUES (1, x'00ff10', x'1234', x'0000803f', x'00000040', 'cafe', 'plain text'),
                           (2, x'', x'12e4', '[1]', NULL, '00ff', '');`);
    await ok(`.import ${await exported()} b`);
    expect(await differences()).toBe('n\n0\n');
  });

  it('read back into a new table if --blobs names them', async () => {
    await ok("CREATE TABLE a (hash, word); INSERT INTO a VALUES (x'1234', 'cafe');");
    const path = await exported();
    expect((await shell.script(`.import ${path} b --blobs nothing`)).err).toContain('not an imported column');
    await ok(`.import ${path} b --blobs HASH`);
    expect(await differences()).toBe('n\n0\n');
  });

  it('are not told from text by a guess', async () => {
    await ok("CREATE TABLE a (v BLOB); CREATE TABLE b (v BLOB); INSERT INTO a VALUES ('cafe'), ('tea');");
    const path = await exported();
    expect((await shell.script(`.import ${path} b`)).err).toMatch(/--blobs v.*--no-blobs/s);
    await ok(`.import ${path} b --no-blobs`);
    expect(await differences()).toBe('n\n0\n');
  });
});

it.each([
  ['a.csv', "v\nx'00ff'\n"],
  ['a.json', '[{"v": {"base64": "AP8="}}]'],
])("reads the blobs of the console's export %s", async (name, text) => {
  const script = `CREATE TABLE a (v BLOB);\n.import ${fileOf(name, text)} a\nSELECT quote(v) AS v FROM a;`;
  expect(await ok(script)).toBe("v\nX'00FF'\n");
});

describe('a dump that fills a child table first', () => {
  const [child, parent] = [
    'CREATE TABLE a (b REFERENCES b (id));',
    'CREATE TABLE b (id INTEGER PRIMARY KEY);',
  ];
  const dumpOf = (before: string, after: string): string =>
    `PRAGMA defer_foreign_keys=TRUE;\n${before}\nINSERT INTO a VALUES(7);\n${after}\nINSERT INTO b VALUES(7);\n`;

  it.each([
    ['before its parent exists', dumpOf(child, parent)],
    ['while its parent is empty', dumpOf(child + parent, '')],
  ])('%s fails with advice that loads it', async (_, dump) => {
    const path = fileOf('dump.sql', dump);
    const empty = 'DROP TABLE IF EXISTS a; DROP TABLE IF EXISTS b;';
    expect((await shell.script(`PRAGMA foreign_keys = ON;\n.read ${path}`)).err).toContain(
      'foreign_keys = OFF',
    );
    const engine = await CoreHarness.create();
    const connection = engine.connect();
    engine.ok(connection, 'PRAGMA foreign_keys = ON');
    expect(engine.script(connection, dump)?.nextStep).toContain('foreign_keys = OFF');
    await ok(`${empty} PRAGMA foreign_keys = OFF;\n.read ${path}`);
    expect(await ok('SELECT id FROM a JOIN b ON a.b = b.id;')).toBe('id\n7\n');
  });
});

it('loads a dump that violates its foreign keys only if they were off before', async () => {
  const dumpOf = (parent: number): string =>
    fileOf(
      'orphans.sql',
      `PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE a (b REFERENCES b);\nINSERT INTO a VALUES(7);
       CREATE TABLE b (id INTEGER PRIMARY KEY);\nINSERT INTO b VALUES(${parent});\nCOMMIT;\n`,
    );
  const { ok: isLoaded, err } = await shell.script(`PRAGMA foreign_keys = ON;\n.read ${dumpOf(8)}`);
  expect([isLoaded, await ok('.tables')]).toEqual([false, '']);
  expect(err).toMatch(/a row of a refers to a missing row of b.*--foreign-keys off/s);
  await ok(`.read ${dumpOf(7)}\nDROP TABLE a; DROP TABLE b;`);
  await ok(`PRAGMA foreign_keys = OFF;\n.read ${dumpOf(8)}`);
});

it('imports columns whose names differ in the case of a letter outside ASCII', async () => {
  const path = fileOf('cases.csv', 'É,é,Öl\n1,2,3\n');
  await ok(`CREATE TABLE a (é, É, öl);\n.import ${path} a\n.import ${path} b\n`);
  expect(
    (await ok('SELECT É || é || öl AS n FROM a; SELECT É || é || Öl AS n FROM b;')).match(/\d+/g),
  ).toEqual(['123', '123']);
});
