/** Every poll has the timeout of test/support/poll-timeout.ts, so that a busy machine fails none of them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
/** The README's test polls for an installation, and the tests of Compose files for containers. */
const EXEMPT = /^(?:support\/until\.ts|unit\/house\/polls\.test\.ts|e2e\/readme\.test\.ts|compose\/)/;
const files = readdirSync(root, { withFileTypes: true })
  .filter((entry) => entry.isDirectory() && entry.name !== 'frameworks')
  .flatMap(({ name }) =>
    readdirSync(join(root, name), { recursive: true, encoding: 'utf8' }).map((path) => `${name}/${path}`),
  )
  .filter((path) => path.endsWith('.ts') && !EXEMPT.test(path));

/** The text between the parenthesis at `start` and the one that closes it. */
function argumentsAt(source: string, start: number): string {
  let end = start;
  for (let depth = 0; end < source.length; end += 1) {
    if (source[end] === '(') depth += 1;
    if (source[end] === ')' && --depth === 0) break;
  }
  return source.slice(start + 1, end);
}

function hasOwnTimeout(source: string): boolean {
  if (/\bvi\s*\.wait(?:For|Until)\b/.test(source)) return true;
  const constants = [...source.matchAll(/const (\w+) = \{[^}]*\btimeout\b/g)].map(([, name]) => name);
  const timeout = new RegExp(`\\b(?:${['timeout', ...constants].join('|')})\\b[^()]*$`);
  return [...source.matchAll(/\bexpect\s*\.poll\(/g)].some((call) => {
    const text = argumentsAt(source, call.index + call[0].length - 1);
    return timeout.test(/,[^()]*$/.exec(text)?.[0] ?? '');
  });
}

it('no poll has its own timeout: use `expect.poll` without one, or test/support/until.ts', () => {
  expect(files.filter((path) => hasOwnTimeout(readFileSync(join(root, path), 'utf8')))).toEqual([]);
});

it.each([
  ['await vi.waitFor(check);', true],
  ['await expect\n.poll(() => f(1, 2), { interval: 5, timeout: 10 }).toBe(1);', true],
  ['const SOON = { timeout: 10 }; await expect.poll(f, SOON).toBe(1);', true],
  ['await expect.poll(() => f(1, { timeout: 10 }), { interval: 5 }).toBe(1);', false],
  ['await expect.poll(() => socket.timeout).toBe(0);', false],
])('judges %j', (source, expected) => expect(hasOwnTimeout(source)).toBe(expected));

it("`expect.poll` outlasts Vitest's default of one second", async () => {
  const endMs = performance.now() + 1_200;
  await expect.poll(() => performance.now()).toBeGreaterThan(endMs);
});
