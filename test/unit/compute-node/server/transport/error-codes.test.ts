/** Checks that the table of error codes is complete and matches the manual. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { ERRORS, statusOf } from '../../../../../compute-node/server/transport/error-codes.ts';

const root = resolve(import.meta.dirname, '../../../../..');

it('has every code that is thrown somewhere', () => {
  const thrown = /(?:\b(?:TidemarkError|SessionError|HttpError|failure)\(\s*|\bcode: )'([A-Z][A-Z0-9_]+)'/g;
  const codes = new Set<string>();
  for (const folder of ['src', 'storage-node', 'compute-node', 'client']) {
    for (const entry of readdirSync(join(root, folder), { recursive: true, withFileTypes: true })) {
      if (!entry.name.endsWith('.ts')) continue;
      const text = readFileSync(join(entry.parentPath, entry.name), 'utf8');
      for (const [, code = ''] of text.matchAll(thrown)) codes.add(code);
    }
  }
  expect(codes.size).toBeGreaterThan(50);
  const missing = [...codes].filter((code) => !code.startsWith('SQLITE_') && !Object.hasOwn(ERRORS, code));
  expect(missing).toEqual([]);
});

it('is in docs/reference/errors.md: `npx vitest run FILE -u` regenerates it', async () => {
  const path = join(root, 'docs/reference/errors.md');
  const rows = Object.entries(ERRORS)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([code, { status, meaning, advice }]) => `| \`${code}\` | ${status} | ${meaning} | ${advice} |\n`);
  const head = /^.*?\n\| --- [^\n]*\n/s.exec(readFileSync(path, 'utf8'))?.[0] ?? '';
  await expect(head + rows.join('')).toMatchFileSnapshot(path);
});

it('counts faults of a statement as the client’s, and those of a file as the server’s', () => {
  expect(['SQLITE_CONSTRAINT', 'SQLITE_BUSY', 'SQLITE_CORRUPT', 'constructor'].map(statusOf)).toEqual([
    400, 503, 500, 400,
  ]);
});
