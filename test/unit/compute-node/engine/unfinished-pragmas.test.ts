/** SQLite applies many PRAGMAs while it parses them. One that never runs must reach no other client either. */
import { expect, it } from 'vitest';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { compiledSqlite } from '../../../support/sqlite/compiled-sqlite.ts';

const SCHEMA = `CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (parent REFERENCES parent, n CHECK (n));
  INSERT INTO parent VALUES (1), (2)`;
/** The programs of these statements depend on settings, and stay in the cache. */
const COMPILED = [
  'BEGIN IMMEDIATE',
  'INSERT INTO child VALUES (777, 1)',
  'INSERT INTO child VALUES (1, 0)',
  "SELECT id, 'a' LIKE 'A' FROM parent",
  'ROLLBACK',
];
/** These list the build, perform an action or follow the commits. */
const NO_SETTING = /_list$|^(?:compile_options|optimize|incremental_vacuum|data_version|schema_version)$/;

const lib = await SqliteLibrary.load(await compiledSqlite());

async function newVolume(): Promise<CoreHarness> {
  const h = await CoreHarness.create({ lib });
  h.configure({ foreignKeys: true });
  asClient(h, (c) => expect(h.script(c, SCHEMA)).toBeNull());
  return h;
}

function asClient<T>(h: CoreHarness, work: (client: number) => T): T {
  const client = h.connect();
  const result = work(client);
  h.disconnect(client);
  return result;
}

const seen = (h: CoreHarness, looks: readonly string[]) =>
  asClient(h, (c) => h.run(c, ...looks).map(({ rows, error }) => error?.code ?? rows.join()));

const WAYS: Record<string, (h: CoreHarness, client: number, pragma: string) => unknown> = {
  'fails to parse': (h, c, pragma) => h.script(c, `${pragma}\nSELECT 1`),
  'fails to parse in a transaction': (h, c, pragma) => h.run(c, 'BEGIN', `${pragma} x`, 'ROLLBACK'),
  'fails for its arguments': (h, c, pragma) => h.run(c, [pragma, 1n]),
  'is refused as two statements': (h, c, pragma) => h.run(c, `${pragma}; SELECT 1`),
  'is only described': (h, c, sql) => h.finish(h.start(c, { kind: 'describe', sql })),
  'stands under EXPLAIN': (h, c, pragma) => h.run(c, `EXPLAIN ${pragma}`),
  'names the temporary database': (h, c, pragma) => h.run(c, `${pragma.replace(' ', ' temp.')} x`),
};

it.each(Object.entries(WAYS))(
  'shows other clients and volumes nothing of any PRAGMA that %s',
  async (_, send) => {
    const [h, neighbour] = [await newVolume(), await newVolume()];
    const names = asClient(h, (c) => h.rows(c, 'PRAGMA pragma_list').map(String));
    expect(names).toContain('foreign_keys');
    for (const name of names) {
      const looks = [...COMPILED, ...(NO_SETTING.test(name) ? [] : [`PRAGMA ${name}`])];
      const before = seen(neighbour, looks);
      for (const value of [0, 1]) {
        asClient(h, (c) => {
          send(h, c, `PRAGMA ${name} = ${value}`);
          h.run(c, ...COMPILED);
        });
        expect([seen(h, looks), seen(neighbour, looks)], `${name} = ${value}`).toEqual([before, before]);
      }
    }
    expect(seen(h, ['VACUUM', 'PRAGMA auto_vacuum'])).toEqual(['', '0']);
  },
);

it.each(Object.entries(WAYS))(
  'passes on no statement from before a PRAGMA foreign_keys that %s',
  async (_, send) => {
    const h = await newVolume();
    for (const foreignKeys of [true, false]) {
      h.configure({ foreignKeys });
      asClient(h, (c) => {
        h.run(c, `PRAGMA foreign_keys = ${!foreignKeys}`, ...COMPILED);
        send(h, c, `PRAGMA foreign_keys = ${foreignKeys}`);
      });
      expect(seen(h, COMPILED)[1]).toBe(foreignKeys ? 'SQLITE_CONSTRAINT' : '');
    }
  },
);

it('keeps a mode of auto_vacuum for the next VACUUM, unless its PRAGMA was refused', async () => {
  const h = await newVolume();
  const modeAfterVacuum = () => seen(h, ['VACUUM', 'PRAGMA auto_vacuum'])[1];
  expect(h.errorOf(h.connect(false, 'write'), 'PRAGMA auto_vacuum = FULL')?.code).toBe('SQLITE_AUTH');
  seen(h, ['PRAGMA temp.auto_vacuum = FULL']);
  expect(modeAfterVacuum()).toBe('0');
  seen(h, ['PRAGMA main.auto_vacuum(incremental)']);
  expect(h.move()).toBe(true);
  expect([modeAfterVacuum(), modeAfterVacuum()]).toEqual(['2', '2']);
});
