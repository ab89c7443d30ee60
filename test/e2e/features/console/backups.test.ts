/** To the left of the history window, the time axis continues into the backup. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { button, closeBrowser, isSkipped, openConsole, startCluster } from './browser.ts';

it.skipIf(isSkipped)(
  'restores a point in time that the cluster no longer retains',
  async ({ onTestFinished }) => {
    const store = await mkdtemp(join(tmpdir(), 'tidemark-backup-'));
    onTestFinished(() => rm(store, { recursive: true }));
    const cluster = await startCluster(['--backup', store]);
    onTestFinished(() => cluster.stop());
    onTestFinished(closeBrowser);
    const caughtUp = () =>
      expect.poll(() => cluster.admin('POST', 'volumes/shop/backup', {})).toEqual({ isCurrent: true });
    await cluster.sql("CREATE TABLE city AS SELECT 'Lisbon' AS name");
    await cluster.sql('CREATE CLONE shop FROM main');
    await caughtUp();
    await cluster.sql('CREATE TABLE later(a)', 'shop/');
    const before = new Date().toISOString();
    await cluster.admin('PUT', 'volumes/shop/window', { windowMs: 0 });
    const past = async (): Promise<unknown> => {
      await cluster.sql('UPDATE city SET name = random()', 'shop/');
      return cluster.admin('GET', `volumes/shop/moment?at=${before}`).then(() => 'kept', String);
    };
    await expect.poll(past, { interval: 300 }).toContain('GONE');
    await caughtUp();

    const { page, faults } = await openConsole(cluster.url, '#/shop/history');
    await button(page, 'All').click();
    await page.getByRole('slider', { name: 'Point in time' }).press('Home');
    await button(page, 'Restore as a new volume').click();
    await page.getByRole('dialog').getByText(store).waitFor();
    const name = page.getByLabel('Name of the new volume');
    await name.fill('shop');
    await button(page.getByRole('dialog'), 'Restore').click();
    await page.getByRole('alert').getByText('already has tables').waitFor();
    await name.fill('shop-restored');
    await button(page.getByRole('dialog'), 'Restore').click();
    await page.getByRole('gridcell', { name: 'Lisbon' }).waitFor();
    expect(await cluster.sql('SELECT name FROM city', 'shop-restored/')).toEqual([['Lisbon']]);
    expect(faults).toEqual([]);
  },
);
