/**
 * What programs written for a released build rely on is there: commands and their options, settings, routes
 * and the fields of their answers, exit codes, error codes, exports. Each release has a list, which print.mjs
 * made from its build. Later releases may add to it and take nothing away. types.ts checks the types of the
 * package.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

/** Subject → its words. */
function parse(table: string): ReadonlyMap<string, readonly string[]> {
  const subjects = table.trimEnd().split(/\n(?! )/);
  return new Map(
    subjects.map((text) => {
      const [, subject = '', words = ''] = /^(.*?):(?:\s+([\s\S]*))?$/.exec(text) ?? [];
      return [subject, words.split(/\s+/)];
    }),
  );
}

/** A field that may be null is told with its type at one time and without it at another. */
function has(words: readonly string[], promised: string): boolean {
  const [field = ''] = promised.split(':');
  return words.some((word) => word === promised || word === field || word.startsWith(`${promised}:`));
}

let today: ReadonlyMap<string, readonly string[]>;
beforeAll(async () => {
  const print = promisify(execFile)(process.execPath, [join(import.meta.dirname, 'print.mjs'), ROOT]);
  today = parse((await print).stdout);
}, 600_000);

it.each(['first-release', 'second-release'])('nothing is gone that the %s had', (release) => {
  const promised = parse(readFileSync(join(import.meta.dirname, `${release}.txt`), 'utf8'));
  expect(promised.size).toBeGreaterThan(80);
  const gone = [...promised].flatMap(([subject, words]) =>
    words.filter((word) => !has(today.get(subject) ?? [], word)).map((word) => `${subject}: ${word}`),
  );
  expect(gone).toEqual([]);
});
