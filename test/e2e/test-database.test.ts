/** Follows docs/guides/testing.md, whose suite runs in a vitest of its own. */
import { expect, it } from 'vitest';
import { followGuide } from '../support/processes/guide.ts';

it('gives each test a clone, and leaves none behind', { timeout: 900_000 }, async () => {
  const url = await followGuide('docs/guides/testing.md');
  const { volumes } = (await (await fetch(`${url}/-/volumes`)).json()) as { volumes: { name: string }[] };
  expect(volumes.map(({ name }) => name).sort()).toEqual(['main', 'test-empty']);
});
