// Takes one framework through the life of an application, on each database in its arguments: its start, a seed, a
// rebuild of the parent table and a reset. It prints what each step has left, and stops at a database's first error.
// The native client blocks its process, so this is a program of its own.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';

const load = createRequire(import.meta.url);
const USERS = [1, 2, 3].map((id) => ({ id, name: `user ${id}` }));
const POSTS = [1, 2, 3].map((id) => ({ id, author: id }));
const pathOf = (url) => url.replace(/^file:/, '');

/** Prisma's engine can be loaded only once. */
let withEngine;

/** Each yields the name of a step when that has ended. */
const FRAMEWORKS = {
  async *drizzle(url) {
    // The schema must be where it can import drizzle-orm.
    await mkdir(join(import.meta.dirname, 'node_modules/.cache'), { recursive: true });
    const cwd = await mkdtemp(join(import.meta.dirname, 'node_modules/.cache/push-'));
    const push = async (key) => {
      const tables = `export const users = sqliteTable('users', { id: integer().primaryKey(${key}), name: text() });
        export const posts = sqliteTable('posts', { id: integer().primaryKey(), author: integer().references(() => users.id, { onDelete: 'cascade' }) });`;
      await writeFile(
        join(cwd, 'schema.mjs'),
        `import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core'; ${key === null ? '' : tables}`,
      );
      const kit = join(import.meta.dirname, 'node_modules/drizzle-kit/bin.cjs');
      const options = ['--dialect=turso', '--schema=schema.mjs', `--url=${url}`, '--force'];
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [kit, 'push', ...options], {
        cwd,
      });
      if (!stdout.includes('Changes applied')) throw new Error(stderr + stdout);
    };
    const { reset, seed } = await import('drizzle-seed');
    const db = (await import('drizzle-orm/libsql')).drizzle(url);
    try {
      yield await push('').then(() => 'push');
      const schema = { ...(await import(join(cwd, 'schema.mjs'))) };
      yield await seed(db, schema, { count: 3 }).then(() => 'seed');
      yield await push('{ autoIncrement: true }').then(() => 'rebuild');
      yield await reset(db, schema).then(() => 'reset');
      yield await seed(db, schema, { count: 3 }).then(() => 'second seed');
      yield await push(null).then(() => 'drop');
    } finally {
      await rm(cwd, { recursive: true });
    }
  },

  async *prisma(url) {
    const { FILTERS, openSchemaEngine, prismaSchema } = await import('./migration-tools.ts');
    withEngine ??= await openSchemaEngine();
    const push = (role) =>
      withEngine(url, (engine) =>
        engine.schemaPush({
          schema: { files: [prismaSchema({ role, hasAdmins: false })] },
          force: true,
          filters: FILTERS,
        }),
      );
    yield await push('reader').then(() => 'push');
    await createClient({ url }).batch([
      "INSERT INTO users (id, email) VALUES (1, 'a'), (2, 'b'), (3, 'c')",
      'INSERT INTO posts SELECT id, id FROM users',
    ]);
    yield 'seed';
    yield await push('guest').then(() => 'rebuild');
    yield await withEngine(url, (engine) => engine.reset({ filter: FILTERS })).then(() => 'reset');
  },

  async *kysely(url) {
    const { Kysely, sql } = await import('kysely');
    const { Migrator, NO_MIGRATIONS } = await import('kysely/migration');
    const db = new Kysely({ dialect: new (await import('@libsql/kysely-libsql')).LibsqlDialect({ url }) });
    const migrations = {
      1: {
        async up(own) {
          const table = (name) =>
            own.schema.createTable(name).addColumn('id', 'integer', (id) => id.primaryKey());
          await table('users').addColumn('name', 'text').execute();
          await table('posts')
            .addColumn('author', 'integer', (key) => key.references('users.id').onDelete('cascade'))
            .execute();
        },
        async down(own) {
          for (const name of ['posts', 'users']) await own.schema.dropTable(name).execute();
        },
      },
      2: {
        async up(own) {
          await sql`PRAGMA foreign_keys = OFF`.execute(own);
          await own.transaction().execute(async (tx) => {
            await sql`CREATE TABLE new_users (id INTEGER PRIMARY KEY, name TEXT NOT NULL)`.execute(tx);
            await sql`INSERT INTO new_users SELECT * FROM users`.execute(tx);
            await tx.schema.dropTable('users').execute();
            await tx.schema.alterTable('new_users').renameTo('users').execute();
          });
          await sql`PRAGMA foreign_keys = ON`.execute(own);
        },
        async down() {},
      },
    };
    const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } });
    const migrate = (to, step) =>
      migrator.migrateTo(to).then(({ error }) => (error ? Promise.reject(error) : step));
    yield await migrate('1', 'start');
    await db.insertInto('users').values(USERS).execute();
    yield await db
      .insertInto('posts')
      .values(POSTS)
      .execute()
      .then(() => 'seed');
    yield await migrate('2', 'rebuild');
    yield await migrate(NO_MIGRATIONS, 'reset');
  },

  // The driver for `ws:` opens no files here.
  async *knex(url, isNative = url.startsWith('file:')) {
    const driver = load(isNative ? 'libsql' : '@libsql/sqlite3');
    const client = class extends load(
      `knex/lib/dialects/${isNative ? 'better-sqlite3' : 'sqlite3'}/index.js`,
    ) {
      _driver() {
        return driver;
      }
    };
    const filename = isNative ? pathOf(url) : url.replace('http', 'ws');
    const pool = {
      afterCreate: (connection, done) =>
        isNative
          ? done(connection.exec('PRAGMA foreign_keys = ON') && null)
          : connection.run('PRAGMA foreign_keys = ON', done),
    };
    const db = load('knex')({ client, connection: { filename }, useNullAsDefault: true, pool });
    const migrations = {
      start: {
        up: ({ schema }) =>
          schema
            .createTable('users', (table) => [table.increments(), table.text('name')])
            .createTable('posts', (table) => [
              table.increments(),
              table.integer('author').references('users.id').onDelete('cascade'),
            ]),
        down: ({ schema }) => schema.dropTable('users').dropTable('posts'),
      },
      rebuild: {
        up: ({ schema }) => schema.alterTable('users', (table) => table.text('name').notNullable().alter()),
        down: async () => {},
      },
    };
    const migrationSource = {
      getMigrations: async () => Object.keys(migrations),
      getMigrationName: (name) => name,
      getMigration: async (name) => migrations[name],
    };
    const seed = async (step) => {
      await db('users').del();
      await db('users').insert(USERS);
      return db('posts')
        .insert(POSTS)
        .then(() => step);
    };
    yield await db.migrate.up({ migrationSource }).then(() => 'start');
    yield await seed('seed');
    yield await db.migrate.latest({ migrationSource }).then(() => 'rebuild');
    yield await seed('second seed');
    yield await db.migrate.rollback({ migrationSource }, true).then(() => 'reset');
  },

  'knex-native': (url) => FRAMEWORKS.knex(url, true),

  async *typeorm(url) {
    const { DataSource, EntitySchema } = load('typeorm');
    const driver = class extends load('libsql') {
      constructor() {
        super(pathOf(url));
      }
    };
    const id = { type: 'integer', primary: true };
    const open = (nullable, options) => {
      const author = { type: 'many-to-one', target: 'users', onDelete: 'CASCADE' };
      const entities = [
        new EntitySchema({ name: 'users', columns: { id, name: { type: 'text', nullable } } }),
        new EntitySchema({ name: 'posts', columns: { id }, relations: { author } }),
      ];
      return new DataSource({
        type: 'better-sqlite3',
        driver,
        database: ':memory:',
        entities,
        ...options,
      }).initialize();
    };
    const first = await open(false, { synchronize: true });
    yield 'start';
    await first.getRepository('users').save(USERS);
    yield await first
      .getRepository('posts')
      .save(POSTS)
      .then(() => 'seed');
    const second = await open(true, { synchronize: true });
    yield 'rebuild';
    const { upQueries } = await (await open(false)).driver.createSchemaBuilder().log();
    class Generated1700000000000 {
      async up(runner) {
        for (const { query } of upQueries) await runner.query(query);
      }
    }
    await open(false, { migrations: [Generated1700000000000], migrationsRun: true });
    yield 'migration';
    yield await second
      .getRepository('users')
      .clear()
      .then(() => 'reset');
  },

  async *mikro(url) {
    const { EntitySchema, MikroORM } = load('@mikro-orm/libsql');
    const { Migration, Migrator } = load('@mikro-orm/migrations');
    const id = { type: 'number', primary: true };
    const open = (nullable, migrationsList = []) => {
      const users = new EntitySchema({
        name: 'users',
        properties: { id, name: { type: 'string', nullable } },
      });
      const author = { kind: 'm:1', entity: () => users, deleteRule: 'cascade', fieldName: 'author' };
      const entities = [users, new EntitySchema({ name: 'posts', properties: { id, author } })];
      const migrations = { migrationsList, snapshot: false, silent: true };
      return MikroORM.init({ dbName: pathOf(url), entities, extensions: [Migrator], migrations });
    };
    const seed = async ({ em }, step) => {
      await em.createQueryBuilder('users').insert(USERS).execute();
      return em
        .createQueryBuilder('posts')
        .insert(POSTS)
        .execute()
        .then(() => step);
    };
    const first = await open(false);
    yield await first.schema.create().then(() => 'start');
    yield await seed(first, 'seed');
    const { up } = await (await open(true)).schema.getUpdateSchemaMigrationSQL({ wrap: false });
    class Generated extends Migration {
      up() {
        for (const sql of up.split('\n').filter(Boolean)) this.addSql(sql);
      }
    }
    const second = await open(true, [Generated]);
    yield await second.migrator.up().then(() => 'rebuild');
    yield await second.schema.clear().then(() => 'reset');
    yield await seed(second, 'second seed');
    yield await second.schema.refresh().then(() => 'refresh');
  },

  async *'better-auth'(url) {
    const { betterAuth } = await import('better-auth');
    const { getMigrations } = await import('better-auth/db/migration');
    const { LibsqlDialect } = await import('@libsql/kysely-libsql');
    const start = async (additionalFields) => {
      const options = {
        database: { dialect: new LibsqlDialect({ url }), type: 'sqlite', transaction: true },
        emailAndPassword: { enabled: true, password: { hash: async (text) => text } },
        user: { additionalFields },
        secret: 'a secret that is long enough for the library',
        baseURL: 'http://localhost',
        telemetry: { enabled: false },
        logger: { disabled: true },
      };
      await (await getMigrations(options)).runMigrations();
      return betterAuth(options);
    };
    const auth = await start({});
    yield 'start';
    const { user } = await auth.api.signUpEmail({
      body: { name: 'Ana', email: 'ana@example.org', password: 'long enough' },
    });
    yield 'sign-up';
    yield await start({ role: { type: 'string', required: false } }).then(() => 'migration');
    yield await (await auth.$context).internalAdapter.deleteUser(user.id).then(() => 'reset');
  },
};

/** Returns the number of rows in each of the application's tables, and of those that lack their parent. */
async function countsOf(url) {
  const client = createClient({ url });
  const counts = { orphans: (await client.execute('PRAGMA foreign_key_check')).rows.length };
  const tables =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '*migration*' AND name NOT GLOB 'sqlite_*'";
  for (const { name } of (await client.execute(tables)).rows)
    counts[name] = (await client.execute(`SELECT count(*) AS n FROM "${name}"`)).rows[0].n;
  client.close();
  return counts;
}

// MikroORM replaces its client when this clock has advanced by 10 seconds, which a busy machine must not bring about.
const now = Date.now();
Date.now = () => now;
const [framework, ...urls] = process.argv.slice(2);
const results = [];
for (const url of urls) {
  const steps = [];
  try {
    for await (const step of FRAMEWORKS[framework](url)) steps.push({ step, counts: await countsOf(url) });
  } catch (error) {
    steps.push({ error: `${error} ${error.cause ?? ''}`, counts: await countsOf(url) });
  }
  results.push(steps);
}
process.stdout.write(`\n${JSON.stringify(results)}\n`, () => process.exit());
