/** Tests that the SQL screen runs what the user meant, and reports and undoes exactly what happened. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page, Route } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Topology } from '../../../../compute-node/monitoring/topology.ts';
import { postJson } from '../../../support/clients/raw-clients.ts';
import { isNginxInstalled, startNginx } from '../../../support/network/nginx.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { untilTruthy } from '../../../support/until.ts';
import {
  button,
  closeBrowser,
  isSkipped,
  openConsole,
  startCluster,
  type TestCluster,
  type TestPage,
} from './browser.ts';

const ENDLESS =
  'UPDATE t SET v = (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n);';

describe.skipIf(isSkipped)('a script in the console', () => {
  let cluster: TestCluster;
  let opened: TestPage;
  let page: Page;

  const nodes = () =>
    untilTruthy(async () => {
      const all = ((await cluster.admin('GET', 'topology')) as Topology).nodes;
      const primary = all.find(({ volumes }) =>
        volumes.some(({ name, role }) => name === 'main' && role === 'holder'),
      );
      const replica = all.find((node) => node !== primary);
      return primary && replica && { all, primary, replica };
    });
  const open = async (url = cluster.url): Promise<void> => {
    await page?.context().close();
    opened = await openConsole(url, '#/main/sql');
    page = opened.page;
  };

  beforeAll(async () => {
    cluster = await startCluster(['--compute-nodes', '2']);
    await cluster.sql('CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
    await open();
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
  });
  beforeEach(async () => {
    await cluster.sql('DELETE FROM t');
    await cluster.sql("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')");
  });
  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await button(page, 'Dismiss').evaluateAll((all) => all.map((one) => (one as HTMLElement).click()));
    expect(opened.faults).toEqual([]);
  });

  const values = async () => (await cluster.sql('SELECT v FROM t ORDER BY id')).join('');
  const type = async (text: string): Promise<void> => {
    await page.getByRole('textbox', { name: 'SQL' }).press('Control+a');
    await page.keyboard.press('Backspace');
    await page.keyboard.insertText(text);
  };
  const runAll = async (text: string): Promise<void> => {
    await type(text);
    await page.keyboard.press('Control+a');
    await page.keyboard.press('Control+Enter');
  };
  const expectFates = (...fates: string[]) =>
    expect.poll(() => page.locator('.steps .fate').allInnerTexts()).toEqual(fates);
  const notice = (text: string | RegExp) => page.locator('.notice', { hasText: text });
  /** Handles the first request to `url` whose body matches. */
  const intercept = (body: RegExp, handle: (route: Route) => Promise<unknown>, url = '**/pipeline') => {
    let isDone = false;
    return page.route(url, async (route) => {
      if (isDone || !body.test(route.request().postData() ?? '')) return route.fallback();
      isDone = true;
      await handle(route);
    });
  };
  const before = (body: RegExp, work: () => Promise<unknown>, url?: string) =>
    intercept(body, (route) => work().then(() => route.continue()), url);
  const loseResponse = (body: RegExp, url?: string) =>
    intercept(body, (route) => route.fetch().then(() => route.abort()), url);

  it('commits nothing that the cursor is not on, or that a ROLLBACK follows', async () => {
    await type('SELECT 7 AS seven; -- a look\nDELETE FROM t;');
    await page.keyboard.press('Control+Home');
    await page.keyboard.press('End');
    await page.keyboard.press('Control+Enter');
    await page.getByRole('columnheader', { name: 'seven' }).waitFor();
    for (const [end, text] of [
      ['ROLLBACK', 'Rolled back 1 statement · Nothing was committed'],
      ['COMMIT', 'part of a transaction, which is now selected'],
    ]) {
      await type(`BEGIN;\nDELETE FROM t;\n${end};`);
      await page.keyboard.press('ArrowUp');
      await page.keyboard.press('Control+Enter');
      await page.getByText(text!).waitFor();
      expect(await values()).toBe('abc');
    }
    await page.keyboard.press('Control+Enter');
    await notice('Written: 3 rows').waitFor();
  });

  it('says which statement failed and what was committed, and undoes only that', async () => {
    const script =
      "UPDATE t SET v = 'x' WHERE id = 1; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 0);";
    await runAll("INSERT INTO t VALUES (4, 'd')");
    await button(page, 'Undo').waitFor();
    await runAll(`BEGIN; ${script} COMMIT;`);
    await expectFates('ran', 'rolled back (1 row)', 'rolled back (1 row)', 'failed', 'not run');
    expect(await button(page, 'Undo').count()).toBe(0);
    expect(await values()).toBe('abcd');
    await runAll(`${script} DELETE FROM t;`);
    await expectFates('committed (1 row)', 'committed (1 row)', 'failed', 'not run');
    await button(notice('Written: 2 rows in 2 commits. Statement 3 failed'), 'Undo').click();
    await notice('Undone').waitFor();
    expect(await values()).toBe('abcd');
  });

  it('commits what OR FAIL has left, as SQLite does', async () => {
    await runAll("DELETE FROM t WHERE id = 2; INSERT OR FAIL INTO t VALUES (4, 'd'), (1, 'x')");
    await notice('at least 1 row in 2 commits. Statement 2 failed, but committed the rows before').waitFor();
    expect(await values()).toBe('acd');
  });

  const PARENT = 'CREATE TABLE p(id INTEGER PRIMARY KEY);';
  const CHILD = 'CREATE TABLE c(p REFERENCES p ON DELETE CASCADE);';
  const REBUILD = `CREATE TABLE n(id INTEGER PRIMARY KEY, v); INSERT INTO n(id) SELECT id FROM p;
    DROP TABLE p; ALTER TABLE n RENAME TO p;`;
  const IN_TURN = `DROP TABLE p; ${PARENT} DROP TABLE c; ${CHILD} INSERT INTO p VALUES (2);`;
  const createFamily = async (): Promise<void> => {
    const drops = ['DROP TABLE IF EXISTS c', 'DROP TABLE IF EXISTS p'];
    for (const sql of [...drops, PARENT, CHILD, 'INSERT INTO p VALUES (1)', 'INSERT INTO c VALUES (1)'])
      await cluster.sql(sql);
  };

  it.each([
    ['a rebuild', `PRAGMA foreign_keys = OFF; BEGIN; ${REBUILD} COMMIT; PRAGMA foreign_keys = ON;`, [[1]]],
    ['a rebuild without BEGIN', `PRAGMA foreign_keys = OFF; ${REBUILD} PRAGMA foreign_keys = ON;`, [[1]]],
    ['new tables in turn', `PRAGMA foreign_keys = ON; ${IN_TURN}`, []],
    ['new tables in a transaction', `BEGIN; ${IN_TURN} COMMIT;`, []],
    [
      'the state of the connection',
      `CREATE TEMP TABLE x AS SELECT 7 AS id; INSERT INTO p SELECT id FROM x;
        INSERT INTO c VALUES (last_insert_rowid() * changes());`,
      [[1], [7]],
    ],
  ])('leaves the child rows that SQLite does, and undoes it: %s', async (_, script, children) => {
    await createFamily();
    await runAll(script);
    await notice('Written').waitFor();
    expect(await page.locator('.run-error').allInnerTexts()).toEqual([]);
    expect(await cluster.sql('SELECT p FROM c')).toEqual(children);
    await button(page, 'Undo').click();
    await notice('Undone').waitFor();
    expect(await cluster.sql('SELECT * FROM p FULL JOIN c ON p = id')).toEqual([[1, 1]]);
  });

  it('does not drop a parent by itself if the script says nothing about foreign keys', async () => {
    await createFamily();
    await runAll(IN_TURN);
    await page.locator('.run-error', { hasText: "dropping 'p' would change rows of 'c'" }).waitFor();
    expect(await cluster.sql('SELECT * FROM p FULL JOIN c ON p = id')).toEqual([[1, 1]]);
  });

  it('does not drop the parent of a deferred foreign key, as SQLite does not', async () => {
    await runAll(`CREATE TABLE a(id INTEGER PRIMARY KEY); CREATE TABLE b(a REFERENCES a ON DELETE CASCADE);
      CREATE TABLE d(a REFERENCES a DEFERRABLE INITIALLY DEFERRED);
      BEGIN; INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO d VALUES (1); COMMIT; DROP TABLE a;`);
    await notice('Statement 9 failed').waitFor();
    expect(await cluster.sql('SELECT id FROM a')).toEqual([[1]]);
  });

  it.each(['VACUUM', 'CREATE VOLUME made'])('lets %s end before it stops', async (sql) => {
    await before(new RegExp(sql), () => button(page, 'Stop').click());
    await runAll(`${sql}; DELETE FROM t;`);
    await page.locator('.run-summary', { hasText: 'The script was stopped' }).waitFor();
    expect((await page.locator('.steps .fate').allInnerTexts()).join()).toMatch(/^(committed|ran),not run$/);
    expect(await values()).toBe('abc');
  });

  it('does not count what a savepoint took back', async () => {
    await runAll('SAVEPOINT a; DELETE FROM t; ROLLBACK TO a; DELETE FROM t WHERE id = 1; RELEASE a;');
    await expectFates('ran', 'rolled back (3 rows)', 'ran', 'committed (1 row)', 'ran');
    await notice('Written: 1 row').waitFor();
  });

  const INTERLEAVED = "UPDATE t SET v = 'x' WHERE id = 1; UPDATE t SET v = 'z' WHERE id = 3;";
  const runInterleaved = async (): Promise<void> => {
    await before(/'z'/, () => cluster.sql("UPDATE t SET v = 'Y' WHERE id = 2"));
    await runAll(INTERLEAVED);
    await notice('Written: 2 rows in 2 commits').waitFor();
  };

  it("neither shows nor undoes another client's commit between its own", async () => {
    await runInterleaved();
    await button(page, 'What changed').click();
    await expect.poll(() => page.locator('.changed-rows ins').allInnerTexts()).toEqual(['x', 'z']);
    await page.keyboard.press('Escape');
    const slow = Promise.withResolvers<void>();
    await before(/lsn/, () => slow.promise, '**/undo');
    await button(page, 'Undo').dblclick();
    await notice('Undoing…').waitFor();
    slow.resolve();
    await notice('Undone').waitFor();
    expect(await values()).toBe('aYc');
  });

  it('says how far an undo got, and names the row that stopped it', async () => {
    await runInterleaved();
    await cluster.sql("UPDATE t SET v = 'X' WHERE id = 1");
    await button(page, 'Undo').click();
    await notice(
      /Undid the last 1 of 2 commits, but not the first .* the row t \(id = 1\) has changed/,
    ).waitFor();
    expect(await values()).toBe('XYc');
  });

  it('undoes neighbouring commits together or not at all, and the other rows on request', async () => {
    await runAll(INTERLEAVED);
    await button(page, 'Undo').waitFor();
    await cluster.sql("UPDATE t SET v = 'X' WHERE id = 1");
    await button(page, 'Undo').click();
    await notice('Nothing was undone: the row t (id = 1) has changed').waitFor();
    expect(await values()).toBe('Xbz');
    await loseResponse(/ours/, '**/undo');
    await button(page, 'Undo the other rows').click();
    await notice('may or may not have been committed').waitFor();
    expect(await values()).toBe('Xbc');
  });

  it('knows what a lost response leaves in doubt', async () => {
    await loseResponse(/'z'/);
    await runAll(INTERLEAVED);
    await expectFates('committed (1 row)', 'failed');
    expect(await values()).toBe('xbc');
    await loseResponse(/COMMIT/);
    await runAll('DELETE FROM t WHERE id = 1; DELETE FROM t;');
    await expectFates('unknown (1 row)', 'not run');
    expect(await values()).toBe('bc');
    await runAll('DELETE FROM t WHERE id = 1;');
    await button(page.getByRole('dialog', { name: 'Run it again?' }), 'Cancel').click();
  });

  it('continues across a failover, and reports the transaction that one rolls back', async () => {
    const failOver = async () =>
      cluster.admin('POST', 'volumes/main/failover', { to: (await nodes()).replica.computeId });
    await before(/'z'/, failOver);
    await runAll(INTERLEAVED);
    await button(notice('Written: 2 rows in 2 commits'), 'Undo').click();
    await notice('Undone').waitFor();
    expect(await values()).toBe('abc');
    await before(/"COMMIT;"/, failOver);
    await runAll("DELETE FROM t WHERE id = 1; BEGIN; UPDATE t SET v = 'x'; COMMIT; DELETE FROM t;");
    await expectFates('committed (1 row)', 'ran', 'rolled back (2 rows)', 'failed', 'not run');
    expect(await values()).toBe('bc');
  });

  it('shows the plan of the present statement only, and the place of an error', async () => {
    await type('SELECT * FROM t');
    await button(page, 'Plan').click();
    await page.getByText('SCAN t').waitFor();
    await type("SELECT 'Köln 🌊', FROM t");
    await page.getByText('SCAN t').waitFor({ state: 'detached' });
    await page.keyboard.press('Control+Enter');
    await page.getByText('syntax error').waitFor();
    await page.keyboard.insertText('1 ');
    expect(await page.getByRole('textbox', { name: 'SQL' }).textContent()).toBe("SELECT 'Köln 🌊', 1 FROM t");
  });

  const isRunning = async (): Promise<boolean> => {
    const lists = (await nodes()).all.map(async ({ url }) => (await fetch(`${url}/-/statements`)).text());
    return (await Promise.all(lists)).join().includes('RECURSIVE');
  };
  const stopsForReal = async (): Promise<void> => {
    await runAll(`DELETE FROM t WHERE id = (SELECT min(id) FROM t); ${ENDLESS} DELETE FROM t;`);
    await expect.poll(isRunning).toBe(true);
    await page.getByRole('link', { name: 'History' }).click();
    await button(notice('Running SQL on main: statement 2 of 3'), 'Stop').click();
    await notice('Written: 1 row. Statement 2 was stopped').waitFor();
    await expect.poll(isRunning).toBe(false);
    await page.getByRole('link', { name: 'SQL', exact: true }).click();
    await expectFates('committed (1 row)', 'stopped', 'not run');
  };

  it('stops from another screen, at a read replica', async () => {
    await open((await nodes()).replica.url);
    await stopsForReal();
    expect(await values()).toBe('bc');
  });

  it.skipIf(!isNginxInstalled())('stops behind a proxy, and commits nothing if that fails', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
    const nginx = await startNginx(
      directory,
      (await nodes()).all.map(({ url }) => new URL(url).host),
      'proxy_set_header Host $http_host;',
    );
    try {
      await open(nginx.http10Url);
      await stopsForReal();
      await runAll(ENDLESS);
      await expect.poll(isRunning).toBe(true);
    } finally {
      await nginx.stop();
      rmSync(directory, { recursive: true });
    }
    await page.getByText('Nothing was committed').waitFor();
    await expect.poll(isRunning).toBe(false);
    expect(await values()).toBe('bc');
  });
});

it.skipIf(isSkipped)('the console says what a script had committed when its primary was killed', async () => {
  const cluster = await RealCluster.start({ separate: [] });
  const sql = async (node: string, text: string) =>
    (await postJson(`${cluster.url(node)}/main/`, { statements: [text] })).body;
  try {
    await sql('compute-1', 'CREATE TABLE t(v)');
    await cluster.startCompute('compute-2');
    const script = encodeURIComponent(
      'INSERT INTO t VALUES (1); BEGIN; UPDATE t SET v = 2; END; DELETE FROM t;',
    );
    const { page } = await openConsole(cluster.url('compute-2'), `#/main/sql?q=${script}`);
    await page.route('**/pipeline', async (route) => {
      if (route.request().postData()?.includes('END;')) await cluster.signal('compute-1', 'SIGKILL');
      await route.continue();
    });
    await button(page, 'Run all').click();
    await page.getByRole('list', { name: 'Statements' }).waitFor();
    // The replica may send the commit before it notices that the primary is gone.
    expect((await page.locator('.steps .fate').allInnerTexts()).join()).toMatch(
      /^committed \(1 row\),ran,(rolled back \(1 row\),failed|unknown \(1 row\),unknown),not run$/,
    );
    expect(await sql('compute-2', 'SELECT v FROM t')).toMatchObject([{ results: { rows: [[1]] } }]);
  } finally {
    await closeBrowser();
    await cluster.destroy();
  }
});
