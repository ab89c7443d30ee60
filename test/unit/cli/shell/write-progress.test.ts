import { expect, it } from 'vitest';
import { watchWrite } from '../../../../cli/shell/write-progress.ts';

it("draws the progress of the shell's own write and its commit, and erases it", async () => {
  let drawn = '';
  const output = { isTTY: true, write: (text: string) => (drawn += text) };
  const running = { id: 'a-1', volume: 'main', ageMs: 9_000, waitsFor: 'quorum' } as const;
  let own: object = { changedPages: 1_000 };
  const list = async () => [
    { ...running, sql: 'VACUUM', commit: { sentPages: 90, totalPages: 100 } },
    { ...running, sql: 'DELETE FROM t', ...own },
  ];
  const over = new AbortController();
  const clear = watchWrite(output, { volume: 'main', sql: 'DELETE FROM t', list }, over.signal, 1);
  await expect.poll(() => drawn).toMatch(/Changing pages .*MiB/);
  own = { commit: { sentPages: 25, totalPages: 100 } };
  await expect.poll(() => drawn).toMatch(/Committing .* 25%/);
  over.abort();
  clear();
  expect(drawn).not.toContain('90%');
  expect(drawn.endsWith('\r\u001b[2K')).toBe(true);
});
