/**
 * Measures how long the console takes to become usable: from the start of a navigation, with an empty browser
 * cache, to the frame that shows a table's rows. It reports its figures and never fails on them.
 */
import { it } from 'vitest';
import { closeBrowser, openConsole, startCluster } from './browser.ts';

const LOADS = 21;
const TARGET_MS = 300;

/** Runs in the page, by its clock, so that driving the browser is not counted. */
function markFirstRows(): void {
  const observer = new MutationObserver(() => {
    if (document.querySelector('[role=gridcell]') === null) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => performance.mark('usable')));
  });
  observer.observe(document, { childList: true, subtree: true });
}

it('measures the first load of the console', async () => {
  const cluster = await startCluster();
  try {
    await cluster.sql('CREATE TABLE city(id INTEGER PRIMARY KEY, name TEXT, people INTEGER)');
    await cluster.sql(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) INSERT INTO city SELECT i, 'Town ' || i, i * 7 FROM n",
    );
    const timesMs: number[] = [];
    for (let i = 0; i < LOADS; i++) {
      // Each round uses a new profile. Its tab starts on a file that the page does not use.
      const { page } = await openConsole(cluster.url, 'licenses.txt');
      await page.addInitScript(markFirstRows);
      await page.goto(`${cluster.url}/-/`);
      const usableMs = await page.evaluate(
        () =>
          new Promise<number>((resolve) => {
            new PerformanceObserver((marks) => resolve(marks.getEntries()[0]!.startTime)).observe({
              type: 'mark',
              buffered: true,
            });
          }),
      );
      timesMs.push(Math.round(usableMs));
      await page.context().close();
    }
    const sorted = [...timesMs].sort((a, b) => a - b);
    console.log(
      `Rows shown after ${sorted[LOADS >> 1]} ms (median of ${LOADS}; first ${timesMs[0]}, best ${sorted[0]}, worst ${sorted.at(-1)}); target ${TARGET_MS} ms`,
    );
  } finally {
    await closeBrowser();
    await cluster.stop();
  }
});
