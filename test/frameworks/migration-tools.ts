/** Has Drizzle and Prisma write the migrations of one small application, and applies them with the real migrators. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { PrismaLibSql } from '@prisma/adapter-libsql';
import { bindMigrationAwareSqlAdapterFactory } from '@prisma/driver-adapter-utils';
import { drizzle } from 'drizzle-orm/libsql';
import { migrate } from 'drizzle-orm/libsql/migrator';

const MODULES = join(import.meta.dirname, 'node_modules');
const DRIZZLE_KIT = join(MODULES, 'drizzle-kit/bin.cjs');
const PRISMA_ENGINE = join(MODULES, '@prisma/schema-engine-wasm/schema_engine_bg.js');
const DBMATE = join(MODULES, '.bin/dbmate');

export const areToolsInstalled = [DRIZZLE_KIT, PRISMA_ENGINE, DBMATE].every(existsSync);

/** The versions of the application's schema. A new default needs a rebuild of `users`, which has children. */
const VERSIONS = [
  { role: 'reader', hasAdmins: false },
  { role: 'guest', hasAdmins: false },
  { role: 'guest', hasAdmins: true },
] as const;

export interface MigrationTool {
  /** The table in which the tool records its migrations. */
  readonly journal: string;
  /** The folder with all its migrations. */
  readonly folder: string;
  /** Applies the first migration, which creates the tables. */
  install(url: string): Promise<void>;
  /** Applies the migrations that the database lacks. */
  upgrade(url: string): Promise<void>;
  /** Applies another folder. */
  apply(url: string, folder: string): Promise<unknown>;
  close(): Promise<void>;
}

export async function openDrizzle(): Promise<MigrationTool> {
  // The schema must be where it can import drizzle-orm.
  await mkdir(join(MODULES, '.cache'), { recursive: true });
  const cwd = await mkdtemp(join(MODULES, '.cache/drizzle-'));
  const generate = async (out: string, { role, hasAdmins }: (typeof VERSIONS)[number]): Promise<void> => {
    await writeFile(
      join(cwd, 'schema.ts'),
      `import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
      export const users = sqliteTable('users', {
        id: integer().primaryKey({ autoIncrement: true }),
        email: text().notNull().unique(),
        role: text().default('${role}'),
        ${hasAdmins ? 'is_admin: integer().notNull().default(0),' : ''}
      });
      export const posts = sqliteTable('posts', {
        id: text().primaryKey(),
        author: integer().notNull().references(() => users.id, { onDelete: 'cascade' }),
      });`,
    );
    const options = ['--dialect=sqlite', '--schema=schema.ts', `--out=${out}`];
    await promisify(execFile)(process.execPath, [DRIZZLE_KIT, 'generate', ...options], { cwd });
  };
  for (const version of VERSIONS) {
    await generate('all', version);
    if (version === VERSIONS[0]) await cp(join(cwd, 'all'), join(cwd, 'first'), { recursive: true });
  }
  const apply = async (url: string, folder: string): Promise<void> => {
    const client = createClient({ url });
    try {
      await migrate(drizzle(client), { migrationsFolder: resolve(cwd, folder) });
    } finally {
      client.close();
    }
  };
  return {
    journal: '__drizzle_migrations',
    folder: join(cwd, 'all'),
    install: (url) => apply(url, 'first'),
    upgrade: (url) => apply(url, 'all'),
    apply,
    close: () => rm(cwd, { recursive: true }),
  };
}

/** What this file uses of Prisma's schema engine. The type check must work without the package. */
interface SchemaEngine {
  diff(request: object): Promise<{ stdout: string }>;
  applyMigrations(request: object): Promise<unknown>;
  free(): void;
}

/**
 * Uses the WebAssembly build of Prisma's schema engine, as `prisma migrate diff` and `prisma migrate deploy` use
 * the native one. The `prisma` command would download the native one from outside the package registry.
 */
export async function openSchemaEngine() {
  const bindings = createRequire(import.meta.url)(PRISMA_ENGINE);
  const code = await readFile(join(dirname(PRISMA_ENGINE), 'schema_engine_bg.wasm'));
  const { WebAssembly } = globalThis as unknown as {
    WebAssembly: {
      instantiate(
        code: Uint8Array,
        imports: object,
      ): Promise<{ instance: { exports: { __wbindgen_start(): void } } }>;
    };
  };
  const { instance } = await WebAssembly.instantiate(code, { './schema_engine_bg.js': bindings });
  bindings.__wbg_set_wasm(instance.exports);
  instance.exports.__wbindgen_start();

  return async <T>(url: string, work: (engine: SchemaEngine) => Promise<T>): Promise<T> => {
    const adapter = bindMigrationAwareSqlAdapterFactory(new PrismaLibSql({ url }));
    const engine: SchemaEngine = await bindings.SchemaEngine.new({}, () => {}, adapter);
    try {
      return await work(engine);
    } finally {
      engine.free();
    }
  };
}

export const FILTERS = { externalTables: [], externalEnums: [] };

export function prismaSchema({ role, hasAdmins }: { readonly role: string; readonly hasAdmins: boolean }) {
  const content = `datasource db {
      provider = "sqlite"
    }
    model users {
      id Int @id @default(autoincrement())
      email String @unique
      role String? @default("${role}")
      ${hasAdmins ? 'is_admin Int @default(0)' : ''}
      posts posts[]
    }
    model posts {
      id String @id
      author Int
      user users @relation(fields: [author], references: [id], onDelete: Cascade)
    }`;
  return { path: 'schema.prisma', content };
}

export async function openPrisma(): Promise<MigrationTool> {
  const withEngine = await openSchemaEngine();
  const migrations: object[] = [];
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-prisma-'));
  let from: object = { tag: 'empty' };
  for (const version of VERSIONS) {
    const to = { tag: 'schemaDatamodel', files: [prismaSchema(version)] };
    const request = { from, to, script: true, exitCode: null, filters: FILTERS };
    const { stdout } = await withEngine(':memory:', (engine) => engine.diff(request));
    const migrationFile = { path: 'migration.sql', content: { tag: 'ok', value: stdout } };
    const path = `${migrations.length}_migration`;
    await mkdir(join(folder, path));
    await writeFile(join(folder, path, migrationFile.path), stdout);
    migrations.push({ path, migrationFile });
    from = to;
  }
  const apply = async (url: string, migrationDirectories: readonly object[]): Promise<void> => {
    const lockfile = { path: 'migration_lock.toml', content: 'provider = "sqlite"' };
    const migrationsList = { baseDir: 'migrations', lockfile, shadowDbInitScript: '', migrationDirectories };
    await withEngine(url, (engine) => engine.applyMigrations({ migrationsList, filters: FILTERS }));
  };
  return {
    journal: '_prisma_migrations',
    folder,
    install: (url) => apply(url, migrations.slice(0, 1)),
    upgrade: (url) => apply(url, migrations),
    // The `prisma` command lists the subfolders for its engine.
    apply: async (url, other) =>
      apply(
        url,
        readdirSync(other, { withFileTypes: true })
          .filter((entry) => entry.isDirectory())
          .map(({ name: path }) => {
            const value = readFileSync(join(other, path, 'migration.sql'), 'utf8');
            return { path, migrationFile: { path: 'migration.sql', content: { tag: 'ok', value } } };
          }),
      ),
    close: () => rm(folder, { recursive: true }),
  };
}

const usersSql = (name: string, role: string): string =>
  `CREATE TABLE ${name} (id INTEGER PRIMARY KEY AUTOINCREMENT, email TEXT NOT NULL UNIQUE, role TEXT DEFAULT '${role}');`;
/** The same versions, written by hand. */
const SCRIPTS = [
  `${usersSql('users', 'reader')}
  CREATE TABLE posts (id TEXT PRIMARY KEY, author INTEGER NOT NULL REFERENCES users ON DELETE CASCADE);`,
  `${usersSql('new_users', 'guest')}
  INSERT INTO new_users SELECT * FROM users;
  DROP TABLE users;
  ALTER TABLE new_users RENAME TO users;`,
  'ALTER TABLE users ADD is_admin INTEGER NOT NULL DEFAULT 0;',
];

/** Writes those scripts in the layout of a tool, which runs with `apply`. */
async function withScripts(
  journal: string,
  filesOf: (sql: string, index: number) => Record<string, string>,
  apply: (url: string, folder: string) => Promise<unknown>,
): Promise<MigrationTool> {
  const root = await mkdtemp(join(tmpdir(), 'tidemark-layout-'));
  for (const [index, sql] of SCRIPTS.entries()) {
    for (const [path, text] of Object.entries(filesOf(sql, index))) {
      await mkdir(dirname(join(root, 'all', path)), { recursive: true });
      await writeFile(join(root, 'all', path), text);
    }
    if (index === 0) await cp(join(root, 'all'), join(root, 'first'), { recursive: true });
  }
  return {
    journal,
    folder: join(root, 'all'),
    install: async (url) => void (await apply(url, join(root, 'first'))),
    upgrade: async (url) => void (await apply(url, join(root, 'all'))),
    apply,
    close: () => rm(root, { recursive: true }),
  };
}

/** dbmate opens only local files. */
export function openDbmate(): Promise<MigrationTool> {
  return withScripts(
    'schema_migrations',
    (sql, index) => ({
      [`00${index + 1}_step.sql`]: `-- migrate:up\n${sql}\n-- migrate:down\nDROP TABLE posts;\n`,
    }),
    (url, folder) =>
      promisify(execFile)(DBMATE, [
        '--url',
        url.replace('file:', 'sqlite:'),
        '-d',
        folder,
        '--no-dump-schema',
        'up',
      ]),
  );
}

export function openDrizzle1(): Promise<MigrationTool> {
  const load = createRequire(import.meta.url);
  return withScripts(
    '__drizzle_migrations',
    (sql, index) => ({
      [`2026010${index + 1}120000_step/migration.sql`]: sql
        .trim()
        .replaceAll(';\n', ';--> statement-breakpoint\n'),
      [`2026010${index + 1}120000_step/snapshot.json`]: '{}',
    }),
    async (url, migrationsFolder) => {
      const db = load('drizzle-orm-1/libsql').drizzle(url);
      await load('drizzle-orm-1/libsql/migrator').migrate(db, { migrationsFolder });
      db.$client.close();
    },
  );
}
