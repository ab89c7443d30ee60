/** Names and values are shown, and never sent to the terminal as control characters. */
import { expect, it } from 'vitest';
import { DiffText, mergeText, restoreText } from '../../../../cli/features/diff/differences-report.ts';
import { errorText } from '../../../../cli/terminal/exit.ts';
import { ProgressBar } from '../../../../cli/terminal/progress.ts';
import { PLAIN } from '../../../../cli/terminal/style.ts';
import { printableJson } from '../../../../cli/terminal/width.ts';
import type { MergeJson, RestoreJson } from '../../../../compute-node/features/diff/server/routes.ts';

const NAME = 'x\u001b]0;\u0007\u009b\u202e\nforged';
const number = { name: 'sequence', table: NAME, before: 1, after: 2 };
const conflict = { kind: 'changed', table: NAME, key: [NAME], keyColumns: [NAME], columns: [NAME] };
const merge = {
  ...{ base: { lsn: 1, volume: 'main' }, policy: 'abort', applied: false, unsettled: 2, conflictCount: 2 },
  ...{ tables: [{ table: NAME }], schema: [{ name: NAME }], numbers: [number] },
  conflicts: [
    { ...conflict, ours: [NAME], theirs: [1] },
    { ...conflict, parent: NAME },
  ],
  migrations: [],
  warnings: [],
} as unknown as MergeJson;
const restore = {
  table: NAME,
  found: 1,
  different: 1,
  keyColumns: [NAME],
  differentKeys: [[NAME]],
  omittedColumns: [],
};

function progressLine(): string {
  let text = '';
  new ProgressBar({ isTTY: true, write: (line) => (text += line) }, NAME, 'rows').update(1, 1);
  return text.replace('\r\u001b[2K', '');
}

it.each([
  ['diff', () => new DiffText(PLAIN).linesOf({ kind: 'number', ...number } as never)],
  ['merge', () => mergeText(merge, 'dev', 'main', false, PLAIN)],
  ['restore-rows, refused', () => restoreText(restore as unknown as RestoreJson, false, PLAIN)],
  ['restore-rows', () => restoreText({ ...restore, applied: true } as unknown as RestoreJson, false, PLAIN)],
  ['progress', progressLine],
  ['an unexpected error', () => errorText(new Error(NAME.replace('\n', '')), PLAIN)],
  ['JSON', () => printableJson({ [NAME]: NAME }, 2)],
])('in %s', (_, render) => {
  const text = render();
  expect(text).toContain('forged');
  expect(text).not.toContain('\nforged');
  expect(text.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
});

it('keeps the value of JSON', () => {
  expect(JSON.parse(printableJson([NAME]))).toEqual([NAME]);
});
