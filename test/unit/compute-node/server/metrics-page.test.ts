/**
 * Checks that docs/reference/metrics.md lists every metric of compute and storage nodes; `npx vitest run FILE -u`
 * regenerates it. The files in docs/prometheus may use only metrics that exist.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** The files of each table. */
const SOURCES = [
  ['compute-node/server/metrics.ts', ...globSync('compute-node/features/*/metrics.ts', { cwd: root }).sort()],
  ['storage-node/metrics.ts'],
];
const DEFINED = /\b(gauge|counter|histogram)\(\s*'(\w+)',\s*'([^']+)'/g;
const TABLE = /\| name \| kind \| description \|\n(?:\|.*\n)+/g;

interface Figure {
  readonly kind: string;
  readonly name: string;
  readonly help: string;
}

function figuresOf(source: readonly string[]): readonly Figure[] {
  return [...source.map(read).join('').matchAll(DEFINED)].map(([, kind = '', name = '', help = '']) => {
    return { kind, name: `tidemark_${name}`, help };
  });
}

it('is listed in docs/reference/metrics.md', async () => {
  const tables = SOURCES.map((source) => {
    const figures = figuresOf(source);
    expect(figures.length).toBeGreaterThanOrEqual(15);
    const rows = figures.map(
      ({ kind, name, help }) => `| \`${name}\` | ${kind} | ${help.replace(/\.$/, '')} |\n`,
    );
    return `| name | kind | description |\n| --- | --- | --- |\n${rows.join('')}`;
  });
  const page = read('docs/reference/metrics.md');
  expect(page.match(TABLE)).toHaveLength(tables.length);
  const written = page.replace(TABLE, () => tables.shift() ?? '');
  await expect(written).toMatchFileSnapshot(join(root, 'docs/reference/metrics.md'));
});

it('follows Prometheus naming conventions', () => {
  for (const { kind, name } of SOURCES.flatMap(figuresOf)) {
    expect(name.endsWith('_total'), name).toBe(kind === 'counter');
    expect(name).not.toMatch(/_(?:ms|millis|micros|kib|mib)(?:_|$)/);
  }
});

it.each(['alerts.yml', 'dashboard.json'])('has every metric that %s uses', (file) => {
  const known = new Set(SOURCES.flatMap(figuresOf).map(({ name }) => name));
  const requested = read(`docs/prometheus/${file}`).match(/\btidemark_\w+/g) ?? [];
  expect(requested.length).toBeGreaterThan(8);
  const unknown = requested.filter((name) => !known.has(name.replace(/_(?:bucket|sum|count)$/, '')));
  expect(unknown).toEqual([]);
});
