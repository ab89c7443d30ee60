/** Follows docs/guides/testing.md, whose suite runs in a vitest of its own. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { followGuide } from '../support/processes/guide.ts';
import { MAIN } from '../support/processes/real-cluster.ts';

it('gives each test a clone, and leaves none behind', { timeout: 900_000 }, async () => {
  const url = await followGuide('docs/guides/testing.md');
  const { volumes } = (await (await fetch(`${url}/-/volumes`)).json()) as { volumes: { name: string }[] };
  expect(volumes.map(({ name }) => name).sort()).toEqual(['main', 'test-empty']);

  const shell = (line: string) =>
    promisify(execFile)(process.execPath, [MAIN, 'sql', '--url', url, '-e', line]);
  const { stdout } = await shell('.status test-empty');
  expect(stdout).toContain('test-empty');
  expect(stdout).not.toMatch(/^ +main\b/m);
  await expect(shell('.status none')).rejects.toThrow("no volume matches 'none'");
});
