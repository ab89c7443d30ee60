/**
 * Checks that everything that applications of a released build rely on still exists: commands and their
 * options, settings, routes and their response fields, exit codes, error codes and exports. Each release has
 * a list that print.mjs made from its build. Later releases may add to it but remove nothing.
 * test/unit/client/released-types.test.ts checks the package's types.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';
import { RELEASES } from '../support/releases/list.ts';

const ROOT = join(import.meta.dirname, '../..');

/** Maps each subject to its words. */
function parse(table: string): ReadonlyMap<string, readonly string[]> {
  const subjects = table.trimEnd().split(/\n(?! )/);
  return new Map(
    subjects.map((text) => {
      const [, subject = '', words = ''] = /^(.*?):(?:\s+([\s\S]*))?$/.exec(text) ?? [];
      return [subject, words.split(/\s+/)];
    }),
  );
}

/** A nullable field is listed sometimes with its type and sometimes without it. */
function has(words: readonly string[], promised: string): boolean {
  const [field = ''] = promised.split(':');
  return words.some((word) => word === promised || word === field || word.startsWith(`${promised}:`));
}

let today: ReadonlyMap<string, readonly string[]>;
beforeAll(async () => {
  const print = promisify(execFile)(process.execPath, [join(import.meta.dirname, 'print.mjs'), ROOT]);
  today = parse((await print).stdout);
}, 600_000);

it.each(RELEASES)('keeps everything that the %s had', (release) => {
  const promised = parse(readFileSync(join(import.meta.dirname, `${release}.txt`), 'utf8'));
  expect(promised.size).toBeGreaterThan(80);
  const gone = [...promised].flatMap(([subject, words]) =>
    words.filter((word) => !has(today.get(subject) ?? [], word)).map((word) => `${subject}: ${word}`),
  );
  expect(gone).toEqual([]);
});

it('has no field that a decoder added, and no serialized Buffer', () => {
  expect([...today.values()].flat().filter((word) => /\._|\.data\[\]:number/.test(word))).toEqual([]);
});
