/**
 * Checks the pictures in the README. `npm run pictures` retakes them. Every other run compares the text of
 * the screens with the text at that time, so that the pictures stay accurate.
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { closeBrowser, isSkipped, openConsole, startCluster, type TestCluster } from './browser.ts';

const FOLDER = resolve(import.meta.dirname, '../../../../docs/pictures');
const isTaking = process.env.npm_lifecycle_event === 'pictures';

const CITIES = [
  ['Lisbon', 'Portugal', 545_796],
  ['Porto', 'Portugal', 231_800],
  ['Madrid', 'Spain', 3_332_035],
  ['Barcelona', 'Spain', 1_660_122],
  ['Paris', 'France', 2_102_650],
  ['Marseille', 'France', 873_076],
  ['Rome', 'Italy', 2_748_109],
  ['Naples', 'Italy', 909_048],
  ['Athens', 'Greece', 643_452],
  ['Vienna', 'Austria', 2_005_760],
] as const;

/** Removes what differs from run to run. */
function withoutTimes(outline: string): string {
  return outline
    .replace(/\d+ [A-Z][a-z]+, (?=\d\d:)/g, '')
    .replace(/\d+ (?:second|minute)s? ago|\bnow\b/g, 'ago')
    .replace(/\d[\d:,.]*/g, '#');
}

describe.skipIf(isSkipped)('a picture of the console', () => {
  let cluster: TestCluster;

  beforeAll(async () => {
    mkdirSync(FOLDER, { recursive: true });
    cluster = await startCluster();
    await cluster.sql(
      'CREATE TABLE city(id INTEGER PRIMARY KEY, name TEXT NOT NULL, country TEXT NOT NULL, people INTEGER, visited TEXT)',
    );
    await cluster.sql('CREATE TABLE visit(id INTEGER PRIMARY KEY, city INTEGER REFERENCES city, day TEXT)');
    for (const [name, country, people] of CITIES) {
      await cluster.sql(
        `INSERT INTO city(name, country, people) VALUES ('${name}', '${country}', ${people})`,
      );
    }
    await cluster.admin('POST', 'volumes/main/snapshots', { name: 'before-release' });
    await cluster.admin('POST', 'clones', { source: 'main', name: 'dev' });
    await cluster.sql("UPDATE city SET visited = '2026-06-01' WHERE country = 'Portugal'");
    await cluster.sql("DELETE FROM city WHERE name = 'Naples'");
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.stop();
  });

  it.each([
    ['data', '#/main/data/city', 'light'],
    ['history', '#/main/history', 'dark'],
  ] as const)('shows the %s screen as it is', async (name, hash, colorScheme) => {
    const { page, faults } = await openConsole(cluster.url, hash, {
      colorScheme,
      viewport: { width: 1120, height: 660 },
      deviceScaleFactor: 2,
    });
    await page.getByRole('link', { name: 'dev' }).waitFor();
    if (name === 'data') {
      await page.getByText('9 rows').waitFor();
      await page.getByRole('grid').getByText('643452').dblclick();
      await page.keyboard.type('664046');
      await page.keyboard.press('Enter');
    } else await page.getByRole('button', { name: /lsn:/ }).first().click();
    if (name === 'history') await page.getByLabel('Restore this row').waitFor();
    if (name === 'history') await page.getByText('Volume created').waitFor();
    await page.getByText('Safe', { exact: true }).waitFor();
    await page.mouse.move(0, 0);
    if (isTaking) await page.screenshot({ path: `${FOLDER}/console-${name}.png` });
    const outline = await page.locator('body').ariaSnapshot();
    expect(withoutTimes(outline)).toMatchSnapshot();
    expect(faults).toEqual([]);
    await page.context().close();
  });
});
