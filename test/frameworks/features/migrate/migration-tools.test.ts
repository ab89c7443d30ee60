/**
 * The migrators of Drizzle and Prisma migrate a clone or green while the other side is written. The merge or the
 * switch must give what the same writes and migrations give in a local file. `migrate()` takes turns with them and
 * with dbmate.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { migrate } from '../../../../client/open.ts';
import { applyPending } from '../../../../client/features/migrate/apply-pending.ts';
import { readFolder } from '../../../../client/features/migrate/folder.ts';
import { openDatabase } from '../../../migrations/scenario.ts';
import { slipsOf, SOUND_FOLDERS, STEP_TABLE, STEPS_QUERY } from '../../../migrations/slips.ts';
import { UnreliableVolume } from '../../../migrations/unreliable-volume.ts';
import { folderWith } from '../../../support/features/migrate/migration-folder.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { eventually } from '../../../support/until.ts';
import {
  areToolsInstalled,
  type MigrationTool,
  openDbmate,
  openDrizzle,
  openDrizzle1,
  openPrisma,
} from '../../migration-tools.ts';

const MISSING =
  "drizzle-kit, Prisma's engine or dbmate is not installed: run `npm ci --prefix test/frameworks`.";
if (!areToolsInstalled && process.env.CI !== undefined) throw new Error(MISSING);
if (!areToolsInstalled) console.warn(`Skipping the migration tools. ${MISSING}`);

const ROWS = `INSERT INTO users (email) VALUES ('ana'), ('bo'), ('cy');
  INSERT INTO posts VALUES ('first', 1), ('second', 2), ('third', 3)`;
const WRITES = `PRAGMA foreign_keys = ON;
  INSERT INTO users (email) VALUES ('dee');
  INSERT INTO users (email, role) VALUES ('eli', NULL);
  UPDATE users SET role = 'editor' WHERE email = 'ana';
  DELETE FROM users WHERE email = 'bo';
  INSERT INTO posts VALUES ('fourth', 4)`;

async function withClient<T>(url: string, work: (client: Client) => Promise<T>): Promise<T> {
  const client = createClient({ url });
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

function run(url: string, script: string): Promise<void> {
  return withClient(url, (client) => client.executeMultiple(script));
}

async function contentsAt(url: string, { journal }: MigrationTool): Promise<unknown[][][]> {
  const queries = [
    'SELECT * FROM users ORDER BY id',
    'SELECT * FROM posts ORDER BY id',
    `SELECT count(*) FROM ${journal}`,
    "SELECT type, name FROM sqlite_schema WHERE name NOT LIKE 'sqlite_%' ORDER BY name",
    `SELECT name, type, "notnull", dflt_value, pk FROM pragma_table_info('users')`,
    'SELECT * FROM pragma_foreign_key_check',
  ];
  const results = await withClient(url, (client) => client.batch(queries, 'deferred'));
  return results.map(({ rows }) => rows.map((row) => Array.from(row)));
}

describe.runIf(areToolsInstalled)('the migrator', () => {
  let cluster: RealCluster;

  beforeAll(async () => {
    cluster = await RealCluster.start({ separate: [] });
  });

  afterAll(() => cluster.destroy());

  const urlOf = (volume: string): string => `${cluster.url()}/${volume}/`;

  /** Returns the last line of the response. */
  async function admin(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
    const response = await fetch(`${cluster.url()}/-/${path}`, { method, body: JSON.stringify(body) });
    const text = await response.text();
    expect(response.ok && !text.includes('"error":{'), text).toBe(true);
    return JSON.parse(text.trim().split('\n').at(-1) ?? '');
  }

  describe.each([
    ['drizzle', openDrizzle],
    ['prisma', openPrisma],
    ['drizzle-1', openDrizzle1],
    ['dbmate', openDbmate],
  ] as const)('of %s', (name, open) => {
    let tool: MigrationTool;
    let expected: unknown[][][];

    beforeAll(async () => {
      tool = await open();
      const file = `file:${join(cluster.directory, `${name}.sqlite`)}`;
      await tool.install(file);
      await run(file, `${ROWS}; ${WRITES}`);
      await tool.upgrade(file);
      expected = await contentsAt(file, tool);
      expect(expected[0]).toEqual([
        [1, 'ana', 'editor', 0],
        [3, 'cy', 'reader', 0],
        [4, 'dee', 'reader', 0],
        [5, 'eli', null, 0],
      ]);
    });

    afterAll(() => tool.close());

    async function install(volume: string): Promise<void> {
      await admin('POST', 'volumes', { name: volume });
      await tool.install(urlOf(volume));
      await run(urlOf(volume), ROWS);
    }

    /** A second upgrade would fail or change something if the journal lacked a migration. */
    async function expectUpgraded(volume: string): Promise<void> {
      expect(await contentsAt(urlOf(volume), tool)).toEqual(expected);
      await tool.upgrade(urlOf(volume));
      expect(await contentsAt(urlOf(volume), tool)).toEqual(expected);
    }

    const fileOf = (volume: string): string => join(cluster.directory, `${volume}.sqlite`);

    /** Returns the journal's SQL and rows. Of ids and times, only the types can be the same. */
    async function journalAt(url: string): Promise<unknown[]> {
      const [schema, rows] = await withClient(url, (client) =>
        client.batch([
          `SELECT sql FROM sqlite_schema WHERE tbl_name = '${tool.journal}'`,
          `SELECT * FROM ${tool.journal} ORDER BY rowid`,
        ]),
      );
      const varies = /^(?:id|started_at|finished_at|applied_at)$/;
      const values = rows!.rows.map((row) =>
        rows!.columns.map((column) => (varies.test(column) ? typeof row[column] : row[column])),
      );
      return [schema!.rows.map(({ sql }) => sql), values];
    }

    it('is followed by migrate()', async () => {
      const volume = `${name}-second`;
      await tool.install(`file:${fileOf(volume)}`);
      await run(`file:${fileOf(volume)}`, `${ROWS}; ${WRITES}`);
      const body = await readFile(fileOf(volume));
      const imported = await fetch(`${cluster.url()}/-/volumes/${volume}/database`, { method: 'PUT', body });
      expect(await imported.text()).toContain('"done":true');
      const { volumes } = await migrate({ folder: tool.folder, url: urlOf(volume) });
      expect(volumes[0]?.applied).toHaveLength(2);
      expect(await contentsAt(urlOf(volume), tool)).toEqual(expected);
    });

    it('follows migrate(), whose journal is its own', async () => {
      const volume = `${name}-first`;
      await admin('POST', 'volumes', { name: volume });
      const options = { folder: tool.folder, url: urlOf(volume) };
      const [first, second] = (await migrate({ ...options, status: true })).volumes[0]!.pending;
      await migrate({ ...options, to: first });
      await run(urlOf(volume), `${ROWS}; ${WRITES}`);
      await migrate({ ...options, to: second });
      const exported = await fetch(`${cluster.url()}/-/volumes/${volume}/database`);
      await writeFile(fileOf(volume), Buffer.from(await exported.arrayBuffer()));
      const file = `file:${fileOf(volume)}`;
      await tool.upgrade(file);
      expect(await contentsAt(file, tool)).toEqual(expected);
      expect(await journalAt(file)).toEqual(await journalAt(`file:${fileOf(name)}`));
    });

    it('adds nothing to a folder with a slip that migrate() has run', async () => {
      let compared = 0;
      for (const [label, files] of slipsOf(SOUND_FOLDERS[name])) {
        const folder = folderWith(files);
        const database = await openDatabase(null);
        database.run(STEP_TABLE);
        const hasRun = await readFolder(folder)
          .then((read) => applyPending(new UnreliableVolume(database).connect, read, {}))
          .then(
            () => true,
            () => false,
          );
        const file = join(folderWith({ 'db.sqlite': database.bytes() }), 'db.sqlite');
        database.close();
        if (!hasRun) continue;
        // A tool may reject a slip that has only one meaning.
        await tool.apply(`file:${file}`, folder).then(
          () => compared++,
          () => {},
        );
        const { rows } = await withClient(`file:${file}`, (client) => client.execute(STEPS_QUERY));
        expect(
          rows.map((row) => row.name),
          label,
        ).toEqual(['1', '2', '3']);
      }
      expect(compared).toBeGreaterThan(2);
    });

    // Only these two tools write their own SQL.
    if (name !== 'drizzle' && name !== 'prisma') return;

    it('migrates a clone, which is merged only once the target is migrated too', async () => {
      const [volume, clone] = [`${name}-merged`, `${name}-clone`];
      await install(volume);
      await admin('POST', 'clones', { source: volume, name: clone });
      await tool.upgrade(urlOf(clone));
      await run(urlOf(volume), WRITES);
      const merge = { from: clone, into: volume };
      const refused = await fetch(`${cluster.url()}/-/merge`, {
        method: 'POST',
        body: JSON.stringify(merge),
      });
      expect(await refused.text()).toContain('tidemark migrate');
      await tool.upgrade(urlOf(volume));
      await admin('POST', 'merge', merge);
      await expectUpgraded(volume);
    });

    it('migrates green, which is deployed', async () => {
      const volume = `${name}-deployed`;
      const deployment = `deployments/${volume}`;
      await install(volume);
      await admin('POST', deployment);
      await tool.upgrade(urlOf(`${volume}-green`));
      await run(urlOf(volume), WRITES);
      await admin('POST', `${deployment}/follow`, { own: [tool.journal] });
      expect(await admin('POST', `${deployment}/verify`)).toMatchObject({ hasPassed: true });
      // A switch is given up if a busy machine misses its time limits.
      await eventually(async () => {
        if ((await admin('GET', deployment)).live !== 'green')
          await admin('POST', `${deployment}/switch`, {});
      });
      await expectUpgraded(volume);
    });
  });
});
