import { expect, it } from 'vitest';
import { diffMarkdown } from '../../../../../cli/features/diff/markdown-report.ts';

const created = (sql: string) =>
  ({ kind: 'schema', change: 'created', type: 'table', name: 't', sql, before: null }) as const;
const counted = (table: string) => ({ kind: 'rest', table, inserts: 1, updates: 2, deletes: 3 }) as const;

it('says when nothing differs', () => {
  expect(diffMarkdown('a', 'b', [])).toBe('### Database changes from `a` to `b`\n\nNo differences.\n');
});

it('keeps names and SQL from becoming Markdown', () => {
  const text = diffMarkdown('a', 'b', [created('CREATE TABLE "\n```\n@team"(a)'), counted('`a|b\n<img>')]);
  expect(text).toContain('```diff\n+ CREATE TABLE "\n+ ```\n+ @team"(a)\n```\n');
  expect(text).toContain('| `` `a\\|b\\n<img> `` | 1 | 2 | 3 |\n');
});

it('fits into a comment, and counts what it leaves out', () => {
  const many = Array.from({ length: 5_000 }, (_, i) => [created(`CREATE TABLE t${i}(a)`), counted(`t${i}`)]);
  const text = diffMarkdown('a', 'b', many.flat());
  expect(text.length).toBeLessThan(65_536);
  expect(text).toContain(
    '5000 schema changes. Rows: 5000 inserted, 10000 changed, 15000 deleted in 5000 tables.',
  );
  expect(text).toContain(`Not shown: ${5_000 - text.split('+ CREATE').length + 1} schema changes.`);
  expect(text).toContain(`Not shown: ${5_000 - text.split('| `t').length + 1} tables.`);
});
