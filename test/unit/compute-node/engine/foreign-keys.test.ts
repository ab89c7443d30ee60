/** Foreign keys follow the volume's setting until a client overrides it for its own connection. */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const BROKEN = { code: 'SQLITE_CONSTRAINT', extendedCode: 'SQLITE_CONSTRAINT_FOREIGNKEY' };

async function invoices() {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(
    c,
    'CREATE TABLE invoice (id INTEGER PRIMARY KEY)',
    'CREATE TABLE line (id INTEGER PRIMARY KEY, invoice REFERENCES invoice ON DELETE CASCADE)',
    'INSERT INTO invoice VALUES (1)',
    'INSERT INTO line VALUES (1, 1)',
  );
  const set = (on: boolean) => h.configure({ foreignKeys: on });
  const isOn = (client: number) => h.rows(client, 'PRAGMA foreign_keys')[0]?.[0];
  return { h, c, set, isOn };
}

describe('foreign keys', () => {
  it('are enforced for every client, and cascade', async () => {
    const { h, c, isOn } = await invoices();
    expect(h.errorOf(c, 'INSERT INTO line VALUES (2, 777)')).toMatchObject(BROKEN);
    h.disconnect(c);
    const next = h.connect();
    expect(isOn(next)).toBe(1n);
    h.ok(next, 'DELETE FROM invoice');
    expect(h.rows(next, 'SELECT count(*) FROM line')).toEqual([[0n]]);
  });

  it('are switched by PRAGMA for one client, and not inside of a transaction', async () => {
    const { h, c, isOn } = await invoices();
    const other = h.connect();
    h.ok(c, 'BEGIN', 'PRAGMA foreign_keys = OFF');
    expect(isOn(c)).toBe(1n);
    h.ok(c, 'COMMIT', 'PRAGMA foreign_keys = OFF', 'INSERT INTO line VALUES (2, 777)');
    expect([isOn(c), isOn(other)]).toEqual([0n, 1n]);
    expect(h.errorOf(other, 'INSERT INTO line VALUES (3, 777)')).toMatchObject(BROKEN);
    expect(h.rows(other, 'PRAGMA foreign_key_check')).toEqual([['line', 2n, 'invoice', 0n]]);
  });

  it("follow a change of the volume's setting, except for clients that overrode it", async () => {
    const { h, c, set, isOn } = await invoices();
    const own = h.connect();
    h.ok(own, 'PRAGMA foreign_keys = ON');
    h.ok(c, 'BEGIN', 'INSERT INTO line VALUES (2, 1)');
    set(false);
    expect([isOn(c), isOn(own), isOn(h.connect())]).toEqual([1n, 1n, 0n]);
    expect(h.errorOf(c, 'INSERT INTO line VALUES (3, 777)')).toMatchObject(BROKEN);
    h.ok(c, 'COMMIT', 'INSERT INTO line VALUES (3, 777)');
    set(true);
    expect(h.errorOf(c, 'INSERT INTO line VALUES (4, 777)')).toMatchObject(BROKEN);
  });

  it('stay as a client has set them when its connection is lent to others meanwhile', async () => {
    const { h, c, isOn } = await invoices();
    h.ok(c, 'PRAGMA foreign_keys = OFF');
    // These are more clients than there are SQLite connections.
    for (let i = 0; i < 300; i += 1) h.ok(h.connect(), 'SELECT 1');
    expect(isOn(c)).toBe(0n);
  });

  it('allow a dump in which child rows come first', async () => {
    const { h, c, isOn } = await invoices();
    const dump = `PRAGMA foreign_keys=OFF; BEGIN TRANSACTION;
      CREATE TABLE child (a REFERENCES parent); INSERT INTO child VALUES (1);
      CREATE TABLE parent (id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1); COMMIT;`;
    expect(h.script(c, dump)).toBe(null);
    h.disconnect(c);
    const next = h.connect();
    expect(isOn(next)).toBe(1n);
    expect(h.rows(next, 'SELECT count(*) FROM child')).toEqual([[1n]]);
  });
});
