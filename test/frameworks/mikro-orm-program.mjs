// Runs one MikroORM program on each database in its arguments, and prints what it saw. The native client blocks its process.
import { createRequire } from 'node:module';

const { EntitySchema, MikroORM } = createRequire(import.meta.url)('@mikro-orm/libsql');
const id = { type: 'number', primary: true };

async function withOrm(dbName, isNameOptional, work) {
  const Author = new EntitySchema({
    name: 'Author',
    properties: { id, name: { type: 'string', nullable: isNameOptional } },
  });
  const Book = new EntitySchema({
    name: 'Book',
    properties: { id, author: { kind: 'm:1', entity: () => Author, deleteRule: 'cascade' } },
  });
  const orm = await MikroORM.init({ dbName, entities: [Author, Book] });
  try {
    return await work(orm, orm.em.fork(), { Author, Book });
  } finally {
    await orm.close();
  }
}

async function run(dbName) {
  await withOrm(dbName, false, async (orm, em, { Author, Book }) => {
    await orm.schema.update();
    for (const n of [1, 2, 3])
      em.create(Book, { id: n, author: em.create(Author, { id: n, name: `a${n}` }) });
    await em.flush();
  });
  return withOrm(dbName, true, async (orm, em, { Author }) => {
    const error = await orm.schema.update().then(() => null, String);
    const books = await em.execute('select * from book');
    await em.nativeDelete(Author, 1);
    const afterDelete = await em.execute('select * from book');
    const columns = await em.execute(`select name, "notnull" from pragma_table_info('author')`);
    if (error === null) await orm.schema.drop();
    return { error, books, afterDelete, columns };
  });
}

// MikroORM replaces its client when this clock has advanced by 10 seconds, which a busy machine must not bring about.
const now = Date.now();
Date.now = () => now;
const results = [];
for (const dbName of process.argv.slice(2)) results.push(await run(dbName));
console.log(JSON.stringify(results));
