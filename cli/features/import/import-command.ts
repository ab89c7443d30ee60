/**
 * The shell side of `.import`. It parses the arguments, asks the user about ambiguous files, shows progress
 * and prints the summary.
 */
import { badRequest } from '../../../src/base/errors.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import type { ShellState } from '../../shell/state.ts';
import { type ImportResult, importRows } from './text/load.ts';
import { type ImportWords, parseImport } from './text/options.ts';
import { type Choice, ImportQuestion } from './text/question.ts';
import { printable, printableLine } from '../../terminal/width.ts';
import { IMPORT_USAGE } from './text/usage.ts';

export async function runImport(shell: ShellState, args: readonly string[]): Promise<void> {
  let words = parseImport(args, shell.settings.encoding);
  if (words === null) throw badRequest(`usage: ${IMPORT_USAGE}`);
  let startedMs = performance.now();
  let result: ImportResult | null = null;
  while (result === null) {
    try {
      result = await importOnce(shell, words);
    } catch (error) {
      if (shell.ask === null || !(error instanceof ImportQuestion) || error.choices.length === 0) throw error;
      const choice = await askWhich(shell, error.message, error.choices);
      if (choice === null) return shell.note('Nothing was imported.\n');
      words = { ...words, options: { ...words.options, ...choice.options } };
      startedMs = performance.now();
    }
  }
  shell.isSchemaStale = true;
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const made = result.isNewTable ? ` (new table)` : '';
  const rows = result.rowCount === 1 ? '1 row' : `${result.rowCount} rows`;
  await shell.note(`${rows} into ${printableLine(words.table)}${made} in ${seconds} s\n`);
  for (const note of result.notes) await shell.options.writeError(`  ${printableLine(note)}\n`);
}

async function importOnce(shell: ShellState, { path, table, options }: ImportWords): Promise<ImportResult> {
  const { progress } = shell.options;
  const bars =
    progress === null
      ? null
      : {
          check: new ProgressBar(progress, 'Checking', 'bytes'),
          load: new ProgressBar(progress, 'Loading', 'rows'),
        };
  try {
    return await importRows(shell.client, {
      path,
      table,
      options,
      separator: shell.settings.fileSeparator,
      signal: shell.signal,
      onProgress: (phase, done, total) => bars?.[phase].update(done, total),
    });
  } finally {
    bars?.check.clear();
    bars?.load.clear();
  }
}

async function askWhich(shell: ShellState, what: string, choices: readonly Choice[]): Promise<Choice | null> {
  const list = choices.map(({ label }, i) => `  ${i + 1}  ${printableLine(label)}\n`).join('');
  await shell.options.writeError(`${printable(what)}\n${list}`);
  const range = choices.length === 1 ? '1' : `1–${choices.length}`;
  const answer = await shell.ask?.(`Choose an option [${range}, or Enter to cancel] `);
  return choices[Number(answer) - 1] ?? null;
}
