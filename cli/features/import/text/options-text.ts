/** Writes import options as flags, for messages that suggest a command, and reads their lists. It also runs in browsers. */
import type { ImportOptions } from './options.ts';

/** Formats options as the flags that a user would type. */
export function optionsText(options: Partial<ImportOptions>): string {
  const words: string[] = [];
  if (options.format != null) words.push(`--${options.format}`);
  if (options.separator != null) words.push(`--separator ${quoted(options.separator)}`);
  if (options.header != null) words.push(options.header ? '--header' : '--no-header');
  if (options.skip !== undefined) words.push(`--skip ${options.skip}`);
  if (options.skipUnknown === true) words.push('--skip-unknown');
  if (options.skipRows?.length) words.push(`--skip-rows ${options.skipRows.join()}`);
  if (options.keepRows?.length) words.push(`--keep-rows ${options.keepRows.join()}`);
  if (options.encoding != null) words.push(`--encoding ${options.encoding}`);
  if (options.decimal != null) words.push(`--decimal ${options.decimal}`);
  if (options.numbers != null) words.push(options.numbers ? '--numbers' : '--no-numbers');
  if (options.text?.length) words.push(`--text ${quoted(options.text.join())}`);
  if (options.nulls?.length) words.push(`--null ${quoted(options.nulls.join())}`);
  if (options.blobs != null)
    words.push(options.blobs.length === 0 ? '--no-blobs' : `--blobs ${quoted(options.blobs.join())}`);
  if (options.apostrophes != null) words.push(`--apostrophes ${options.apostrophes}`);
  if (options.again != null) words.push(`--${options.again}`);
  return words.join(' ');
}

/** Returns true if an option's list has the item. One with commas was split when the option was parsed. */
export function isListed(list: readonly string[], item: string): boolean {
  return list.length > 0 && `,${list.join()},`.includes(`,${item},`);
}

function quoted(word: string): string {
  if (word === '\t') return "'\\t'";
  return /^[\w,.:/]+$/.test(word) ? word : word.includes("'") ? `"${word}"` : `'${word}'`;
}
