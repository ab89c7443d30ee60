/** Writes import options as flags, for messages that suggest a command. */
import type { ImportOptions } from './options.ts';

/** Formats options as the flags that a user would type. */
export function optionsText(options: Partial<ImportOptions>): string {
  const words: string[] = [];
  if (options.format != null) words.push(`--${options.format}`);
  if (options.separator != null) words.push(`--separator ${quoted(options.separator)}`);
  if (options.header != null) words.push(options.header ? '--header' : '--no-header');
  if (options.skip !== undefined) words.push(`--skip ${options.skip}`);
  if (options.skipUnknown === true) words.push('--skip-unknown');
  if (options.encoding != null) words.push(`--encoding ${options.encoding}`);
  if (options.decimal != null) words.push(`--decimal ${options.decimal}`);
  if (options.numbers != null) words.push(options.numbers ? '--numbers' : '--no-numbers');
  if (options.blobs != null)
    words.push(options.blobs.length === 0 ? '--no-blobs' : `--blobs ${quoted(options.blobs.join())}`);
  if (options.again != null) words.push(`--${options.again}`);
  return words.join(' ');
}

function quoted(separator: string): string {
  return separator === '\t' ? "'\\t'" : /^[\w,.:]+$/.test(separator) ? separator : `'${separator}'`;
}
