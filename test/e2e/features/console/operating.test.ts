/** An operator adds a spare, drains a node and watches a second region, on clusters of `tidemark up`. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../../../support/network/free-port.ts';
import {
  button,
  closeBrowser,
  isSkipped,
  MAIN,
  openConsole,
  startCluster,
  type TestCluster,
  type TestPage,
} from './browser.ts';

describe.skipIf(isSkipped)('the console of an operator', () => {
  let us: TestCluster;
  let eu: TestCluster;
  let opened: TestPage;

  beforeAll(async () => {
    const [usPort, euPort] = [await freePort(), await freePort()];
    const region = (name: string, port: number, peer: string, peerPort: number): string[] =>
      `--port ${port} --region ${name} --peer-region ${peer}=http://127.0.0.1:${peerPort}`.split(' ');
    us = await startCluster([...region('us', usPort, 'eu', euPort), '--storage-processes', '6']);
    eu = await startCluster(region('eu', euPort, 'us', usPort));
  });
  afterAll(async () => {
    await closeBrowser();
    await Promise.all([us?.stop(), eu?.stop()]);
  });
  afterEach(async () => {
    await opened.page.context().close();
    expect(opened.faults).toEqual([]);
  });

  /** Turns a command that the page shows into a script that runs this build. */
  const scriptOf = (command: string): string =>
    command.replace(/^tidemark/, `exec "${process.execPath}" "${MAIN}"`);
  const run = (command: string) => promisify(execFile)('sh', ['-c', scriptOf(command)]);

  it('shows a secondary region, which is read-only on the Data screen, and says when it is gone', async () => {
    await us.admin('POST', 'volumes', { name: 'shop' });
    await us.sql("CREATE TABLE city AS SELECT 'Lisbon' AS name", 'shop/');
    await run(`tidemark global add shop --to eu --url ${us.url}`);
    opened = await openConsole(eu.url, '#/shop/data/city');
    const { page } = opened;
    await page.getByRole('gridcell', { name: 'Lisbon' }).waitFor();
    await page.getByText("is read-only, because it is a copy of the volume in region 'us'").waitFor();
    expect(await button(page, 'Row').count()).toBe(0);
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByText('primary us, secondary eu (here)').waitFor();
    await page.context().close();
    expect(opened.faults).toEqual([]);

    opened = await openConsole(us.url, '#/shop/cluster');
    const regions = opened.page.getByRole('region', { name: 'Regions' });
    await regions.getByText(/^replicating/).waitFor();
    await eu.stop();
    await us.sql("INSERT INTO city VALUES ('Porto')", 'shop/');
    await regions.locator('.state:not(.good)').waitFor();
  });

  it('offers commands that add a spare, and calls a node drained only at the end', async ({
    onTestFinished,
  }) => {
    const folder = mkdtempSync(join(tmpdir(), 'tidemark-console-'));
    for (let i = 0; i < 5; i++) await us.admin('POST', 'volumes', { name: `empty-${i}` });
    opened = await openConsole(us.url, '#/main/cluster');
    const { page } = opened;
    const commands = page.getByRole('region', { name: 'Redundancy' }).locator('.command code');
    us.signal('az1-a', 'SIGSTOP');
    await commands
      .first()
      .waitFor()
      .finally(() => us.signal('az1-a', 'SIGCONT'));
    const address = `127.0.0.1:${await freePort()}`;
    const [start, add] = (await commands.allTextContents()).map((command) =>
      command.replace('HOST:7100', address).replace(/DIR$/, folder),
    );
    const spare = spawn('sh', ['-c', scriptOf(start!)], { stdio: ['ignore', 'pipe', 'ignore'] });
    const ended = once(spare, 'exit');
    onTestFinished(async () => {
      spare.kill('SIGKILL');
      await ended;
      rmSync(folder, { recursive: true });
    });
    await Promise.race([once(spare.stdout, 'data'), ended]);
    await run(add!);

    // A node has no segments once its volumes with pages have left, while the empty ones are still to move.
    await page.route('**/-/nodes', async (route) => {
      const { nodes } = await (await route.fetch()).json();
      await route.fulfill({ json: { nodes: nodes.map((node: object) => ({ ...node, segments: 0 })) } });
    });
    const node = page.locator('.node', { hasText: 'az1-b' });
    await button(page, 'Actions for az1-b').click();
    await button(page, 'Drain').click();
    await button(page.getByRole('dialog'), 'Drain').click();
    await node.getByText('drained').waitFor();
    expect(await us.admin('GET', 'redundancy')).toMatchObject({ vacatedNodes: ['az1-b'] });
    await page.getByText(/^Drained az1-b/).waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  });
});
