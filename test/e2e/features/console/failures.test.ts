/** The screens say only what they know: missing, unreadable and out of date differ from empty and from healthy. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { postJson } from '../../../support/clients/raw-clients.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { button, closeBrowser, find, isSkipped, openConsole, type TestPage } from './browser.ts';

const SEPARATE = ['az1-a', 'az2-a', 'az3-a'] as const;

describe.skipIf(isSkipped)('the console during failures', () => {
  let cluster: RealCluster;
  let opened: TestPage | null = null;

  const post = async (path: string, body: object) => (await postJson(`${cluster.url()}/${path}`, body)).body;

  beforeAll(async () => {
    cluster = await RealCluster.start({ separate: SEPARATE });
    await post('main/', { statements: ["CREATE TABLE city AS SELECT 'Lisbon' AS name"] });
    await post('-/clones', { source: 'main', name: 'closed' });
    await cluster.startCompute('compute-2');
  });
  afterAll(async () => {
    await closeBrowser();
    await cluster?.destroy();
  });
  afterEach(async () => {
    const { page, faults } = opened ?? {};
    opened = null;
    await page?.context().close();
    expect(faults ?? []).toEqual([]);
  });

  const open = async (hash: string, node = 'compute-1') => {
    opened = await openConsole(cluster.url(node), hash);
    return opened.page;
  };

  it('says that a volume is missing, when it is mistyped or another client drops it', async () => {
    const page = await open('#/tpyo/cluster');
    await page.getByRole('heading', { name: 'There is no volume named tpyo' }).waitFor();
    await page.getByRole('link', { name: 'No volume' }).waitFor();
    await post('-/volumes', { name: 'tpyo' });
    await page.getByRole('heading', { name: 'Safe on 6 of 6 nodes' }).waitFor();
    await find(page, 'Insights');
    await page.getByText('Cache hits').waitFor();
    await fetch(`${cluster.url()}/-/volumes/tpyo?force=true`, { method: 'DELETE' });
    await page.getByRole('heading', { name: 'There is no volume named tpyo' }).waitFor();
  });

  it.each([
    ['cluster', 'topology', 'The list of compute nodes'],
    ['cluster', 'operations', 'The list of operations'],
    ['insights', 'insights', 'The report'],
  ])('tells unreadable and out-of-date from current, on %s for /-/%s', async (screen, route, what) => {
    const page = await open('#/main/data');
    let isLost = true;
    await page.route(`**/-/${route}*`, (request) => (isLost ? request.abort() : request.continue()));
    await page.evaluate((hash) => void location.assign(hash), `#/main/${screen}`);
    const unreadable = page.getByText(`${what} could not be read`);
    await unreadable.waitFor();
    isLost = false;
    await unreadable.waitFor({ state: 'detached' });
    isLost = true;
    await page.getByText(`${what} may be out of date, as of`).waitFor();
  });

  it.each([
    ['**/-/tree*', 'volumes'],
    ['**/pipeline', 'tables'],
  ])('does not call a failed search empty, when %s is lost', async (route, what) => {
    const page = await open('#/main/cluster');
    await page.route(route, (request) => request.abort());
    await page.reload();
    await page.getByRole('navigation', { name: 'Screens' }).waitFor();
    await page.keyboard.press('Control+k');
    await page.keyboard.type('zzz');
    await page.getByRole('dialog').getByText(`The ${what} could not be searched`).waitFor();
    expect(await page.getByText('No matches').count()).toBe(0);
  });

  it('leaves a node in service that cannot be drained, and says how to name a new one', async () => {
    const page = await open('#/main/cluster');
    await button(page, 'Actions for az1-a').click();
    await button(page, 'Drain').click();
    await button(page.getByRole('dialog'), 'Drain').click();
    await page.locator('.notices').getByText('no other storage node in az1').waitFor();
    expect(await (await fetch(`${cluster.url()}/-/nodes`)).text()).not.toContain('"draining":true');
    await page.locator('.notices code', { hasText: /^tidemark node add$/ }).waitFor();
    // Only another client's failure is listed above the nodes.
    await (await fetch(`${cluster.url()}/-/nodes/az2-a/drain`, { method: 'POST', body: '{}' })).text();
    await page.getByText('Draining az2-a failed').waitFor();
    await button(page.locator('.work.failed'), 'Dismiss').click();
    await page.locator('.work.failed').waitFor({ state: 'detached' });
    await button(page, 'Add a node').click();
    await page.getByLabel('Node, zone and address').fill('10.0.0.7:7100');
    await page.getByText('its address as NODE=AZ@HOST:PORT').waitFor();
  });

  it('promises reads without a quorum only where they work, and reads again after it', async () => {
    const page = await open('#/main/data/city');
    await page.getByText('Lisbon').waitFor();
    await Promise.all(SEPARATE.map((node) => cluster.signal(node, 'SIGKILL')));
    const standby = await openConsole(cluster.url('compute-2'), '#/main/insights');
    try {
      await page.getByText('reads continue, writes wait').waitFor();
      await page.getByRole('link', { name: 'closed' }).click();
      await page.getByText('this compute node cannot open the volume').waitFor();
      await standby.page.getByText('this compute node cannot open the volume').waitFor();
      await standby.page.getByText('Not every compute node could be asked').waitFor();
    } finally {
      await standby.page.context().close();
      await Promise.all(SEPARATE.map((node) => cluster.startStorage(node)));
    }
    await page.getByText('Lisbon').waitFor();
  });

  it('says once and plainly that a scrub lacks a quorum, until a later one succeeds', async () => {
    const page = await open('#/main/cluster');
    const scrub = async (): Promise<void> => {
      await button(page, 'Check all data').click();
      await button(page, 'Check').click();
    };
    await page.getByText('Safe on 6 of 6 nodes').waitFor();
    await Promise.all(SEPARATE.map((node) => cluster.signal(node, 'SIGKILL')));
    try {
      await scrub();
      await page.getByText('Checking all data: too few storage nodes are available.').waitFor();
      await page.waitForResponse('**/-/operations');
      await page.waitForResponse('**/-/operations');
      expect(await page.locator('.work.failed', { hasText: 'Checking' }).count()).toBe(0);
      expect(await page.locator('.notices').textContent()).not.toMatch(/ECONN|promised|`/);
    } finally {
      await Promise.all(SEPARATE.map((node) => cluster.startStorage(node)));
    }
    await page.getByText('Safe on 6 of 6 nodes').waitFor();
    await scrub();
    await page.getByText('All data checked').waitFor();
    expect(await page.locator('.failed', { hasText: 'Checking' }).count()).toBe(0);
  });

  it('shows a crashed compute node as unreachable, and the one that takes over as the primary', async () => {
    await cluster.startCompute('compute-3');
    const create = { statements: ["CREATE TABLE t AS SELECT 'kept' AS a"] };
    await post('-/volumes', { name: 'moved' });
    await post('-/volumes/moved/failover', { to: 'compute-3' });
    await postJson(`${cluster.url('compute-3')}/moved/`, create);
    const page = await open('#/moved/cluster');
    const lineOf = (name: string) =>
      page
        .getByRole('region', { name: 'Compute nodes' })
        .getByRole('listitem')
        .filter({ has: page.getByText(name, { exact: true }) });
    await lineOf('compute-3').getByText('primary of moved').waitFor();
    await cluster.signal('compute-3', 'SIGKILL');
    await lineOf('compute-3').getByText('unreachable').waitFor();
    expect(await button(lineOf('compute-3'), 'Make primary').count()).toBe(0);
    await page.getByRole('link', { name: 'Data' }).click();
    await page.getByRole('gridcell', { name: 'kept' }).waitFor();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByText('primary of moved', { exact: true }).waitFor();
    expect(await lineOf('compute-3').getByText('primary of').count()).toBe(0);
  });

  it('shows no state as healthy once its compute node is killed, and says what became of a scrub', async () => {
    // The scrub waits for a node that is down.
    await cluster.signal('az1-a', 'SIGKILL');
    const page = await open('#/main/cluster');
    const primary = page
      .getByRole('region', { name: 'Compute nodes' })
      .getByText('compute-1', { exact: true });
    const colour = () => primary.evaluate((name) => getComputedStyle(name, '::before').backgroundColor);
    const NONE = 'rgba(0, 0, 0, 0)';
    await expect.poll(colour).not.toBe(NONE);
    await button(page, 'Check all data').click();
    await button(page, 'Check').click();
    await page.locator('.work').getByText('Checking all data').waitFor();
    await cluster.signal('compute-1', 'SIGKILL');
    await page.getByText('the compute node stopped responding before the end').waitFor();
    await page.getByText('The list of compute nodes may be out of date').waitFor();
    expect(await colour()).toBe(NONE);
  });
});
