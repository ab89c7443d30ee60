/** How full-text indexes follow, and what their check finds. */
import { expect, it } from 'vitest';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const PAGES = `CREATE TABLE pages (id INTEGER PRIMARY KEY, title TEXT, hidden INT DEFAULT 0);
  INSERT INTO pages (title) VALUES ('apple'), ('pear')`;

function search(column = 'title'): string {
  const add = `INSERT INTO search (rowid, ${column}) VALUES (new.id, new.${column})`;
  const remove = `INSERT INTO search (search, rowid, ${column}) VALUES ('delete', old.id, old.${column})`;
  return `CREATE VIRTUAL TABLE search USING fts5(${column}, content = pages, content_rowid = id);
    INSERT INTO search (search) VALUES ('rebuild');
    CREATE TRIGGER added AFTER INSERT ON pages BEGIN ${add}; END;
    CREATE TRIGGER removed AFTER DELETE ON pages BEGIN ${remove}; END;
    CREATE TRIGGER changed AFTER UPDATE ON pages BEGIN ${remove}; ${add}; END`;
}

async function hitsAfter(deployment: PlainDeployment, write: string): Promise<string[]> {
  await deployment.write(write);
  expect((await deployment.verify()).problems).toEqual([]);
  await deployment.move();
  return deployment.rows("SELECT * FROM search('apple OR pear OR plum OR fig') ORDER BY rowid");
}

const DROP_SEARCH = 'DROP TRIGGER added; DROP TRIGGER removed; DROP TRIGGER changed; DROP TABLE search';

it.each([
  [
    'a backfill',
    'ALTER TABLE pages ADD slug; UPDATE pages SET slug = title',
    'SELECT *, title AS slug FROM pages',
    'plum',
  ],
  ['a map', 'UPDATE pages SET title = upper(title)', 'SELECT *, upper(title) AS title FROM pages', 'PLUM'],
  [
    'a new definition',
    `${DROP_SEARCH}; ALTER TABLE pages RENAME title TO name; ${search('name')}`,
    'SELECT *, title AS name FROM pages',
    'plum',
  ],
])('maintains an index on both sides after %s', async (_, migration, pages, plum) => {
  const deployment = await PlainDeployment.create(`${PAGES}; ${search()}`, migration);
  const mapsBack = { pages: 'SELECT * FROM pages' };
  const plan = await deployment.follow({ maps: { pages }, mapsBack });
  expect(plan.tables).toContainEqual(expect.objectContaining({ table: 'search', isMaintained: true }));
  // Release 0.3.0 must not copy its shadow tables.
  expect(deployment.rules?.own).toEqual(['search']);
  const write = "DELETE FROM pages WHERE id = 1; UPDATE pages SET title = 'plum'";
  expect(await hitsAfter(deployment, write)).toEqual([plum]);
  expect(await hitsAfter(deployment, 'DELETE FROM pages')).toEqual([]);
});

it('takes a row out of the index when a filter rejects it, and puts it back', async () => {
  const deployment = await PlainDeployment.create(
    `${PAGES}; ${search()}; UPDATE pages SET hidden = id = 2`,
    'DELETE FROM pages WHERE hidden',
  );
  await deployment.follow({ maps: { pages: 'SELECT * FROM pages WHERE NOT hidden' } });
  expect(await hitsAfter(deployment, 'UPDATE pages SET hidden = NOT hidden')).toEqual(['pear']);
});

it('runs the triggers of an index over two tables, after the rows that they read have arrived', async () => {
  const deployment = await PlainDeployment.create(
    `${PAGES}; CREATE TABLE writers (id INTEGER PRIMARY KEY, name); INSERT INTO writers VALUES (1, 'ann')`,
    `CREATE VIRTUAL TABLE search USING fts5(title, name);
     INSERT INTO search (rowid, title, name) SELECT id, title, name FROM pages JOIN writers USING (id);
     CREATE TRIGGER added AFTER INSERT ON pages BEGIN
       INSERT INTO search (rowid, title, name) SELECT id, new.title, name FROM writers WHERE id = new.id; END;
     CREATE TRIGGER renamed AFTER UPDATE OF name ON writers BEGIN
       UPDATE search SET name = new.name WHERE rowid = new.id; END`,
  );
  await deployment.follow({ own: ['search'] });
  const write =
    "UPDATE writers SET name = 'bo'; INSERT INTO writers VALUES (3, 'cy'); INSERT INTO pages (title) VALUES ('fig')";
  expect(await hitsAfter(deployment, write)).toEqual(['apple|bo', 'fig|cy']);
});

it('follows the rows of an index that the application writes and the migration has optimized', async () => {
  const deployment = await PlainDeployment.create(
    "CREATE VIRTUAL TABLE search USING fts5(title); INSERT INTO search VALUES ('apple'); INSERT INTO search VALUES ('pear')",
    "INSERT INTO search (search) VALUES ('optimize')",
  );
  await deployment.follow();
  expect(deployment.rules?.divergedIndexes).toEqual(['search']);
  const write = "UPDATE search SET title = 'plum' WHERE rowid = 1; INSERT INTO search VALUES ('fig')";
  expect(await hitsAfter(deployment, write)).toEqual(['plum', 'pear', 'fig']);
  expect(await hitsAfter(deployment, 'DELETE FROM search WHERE rowid < 3')).toEqual(['fig']);
});

it.each([
  [
    PAGES,
    `${search()}; INSERT INTO search (search) VALUES ('delete-all')`,
    /does not match the rows of 'pages'/,
  ],
  [
    'CREATE VIRTUAL TABLE boxes USING rtree(id, a, b)',
    'INSERT INTO boxes VALUES (1, 2, 3)',
    /no trigger keeps it current/,
  ],
])('refuses an index that would be wrong (%#)', async (schema, migration, reason) => {
  await expect((await PlainDeployment.create(schema, migration)).follow()).rejects.toThrow(reason);
});

it.each([
  ["CREATE VIRTUAL TABLE i USING fts5(v); INSERT INTO i VALUES ('a'); UPDATE i_content SET c0 = 'b'"],
  ['CREATE VIRTUAL TABLE i USING rtree(id, a, b); INSERT INTO i VALUES (1, 2, 3); DELETE FROM i_rowid'],
])('neither verifies nor switches with a damaged index (%#)', async (migration) => {
  const deployment = await PlainDeployment.create(PAGES, migration);
  await deployment.follow({ own: ['i'] });
  expect((await deployment.verify()).problems).toMatchObject([{ table: 'i' }]);
  await expect(deployment.move()).rejects.toThrow(/index is damaged/);
});

it.each(['fts5(title)', 'rtree(id, low, high)'])(
  'follows an index %s whose trigger only blue has',
  async (module) => {
    const values = module.startsWith('fts5') ? 'new.title' : 'new.id, 1, 2';
    const deployment = await PlainDeployment.create(
      `${PAGES}; CREATE VIRTUAL TABLE i USING ${module};
     CREATE TRIGGER added AFTER INSERT ON pages BEGIN INSERT INTO i VALUES (${values}); END`,
      'DROP TRIGGER added',
    );
    await deployment.follow();
    await deployment.write("INSERT INTO pages (title) VALUES ('fig')");
    await deployment.move();
    expect(await deployment.rows('SELECT count(*) FROM i')).toEqual(['1']);
  },
);
