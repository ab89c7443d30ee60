/** Checks that the files and pages named in comments and docs exist. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../..');
const places = ['docs', 'src', 'storage-node', 'compute-node', 'client', 'cli', 'bench', 'test'];

function filesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => name !== 'node_modules')
    .flatMap((entry) =>
      entry.isDirectory() ? filesIn(join(folder, entry.name)) : [join(folder, entry.name)],
    );
}

const files = places.flatMap(filesIn);
const pages = [...files.filter((file) => file.endsWith('.md')), 'README.md', 'CHANGELOG.md'];
const read = (file: string): string => readFileSync(join(root, file), 'utf8');

const COMMENT_LINE = /^\s*(?:\/?\*|\/\/)/;
/** A source file named with at least one folder, outside quotes: `write/lease.ts`. */
const NAMED_FILE = /(?<![\w./'-])[a-z][\w-]*(?:\/[\w.-]+)+\.ts\b/g;

it('every source file that a comment or a page names exists', () => {
  const lost = [...files.filter((file) => file.endsWith('.ts')), ...pages].flatMap((file) =>
    read(file)
      .split('\n')
      .filter((line) => !file.endsWith('.ts') || COMMENT_LINE.test(line))
      .flatMap((line) => line.match(NAMED_FILE) ?? [])
      .filter((name) => !files.some((other) => other === name || other.endsWith(`/${name}`)))
      .map((name) => `${file} names ${name}`),
  );
  expect(lost).toEqual([]);
});

it('every link between pages leads somewhere', () => {
  const lost = pages.flatMap((page) =>
    [...read(page).matchAll(/\]\((?!https?:|#)([^)#\s]+)[^)]*\)/g)]
      .map(([, target = '']) => target)
      .filter((target) => !existsSync(resolve(root, dirname(page), target)))
      .map((target) => `${page} links to ${target}`),
  );
  expect(lost).toEqual([]);
});

it('every link to a heading finds it', () => {
  const anchorsOf = (page: string): string[] =>
    [...read(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
      heading
        .toLowerCase()
        .replace(/[^\w\- ]/g, '')
        .replaceAll(' ', '-'),
    );
  const lost = pages.flatMap((page) =>
    [...read(page).matchAll(/\]\(([\w./-]*\.md|)#([\w-]+)\)/g)]
      .filter(
        ([, target, anchor = '']) => !anchorsOf(target ? join(dirname(page), target) : page).includes(anchor),
      )
      .map(([link]) => `${page} has ${link}`),
  );
  expect(lost).toEqual([]);
});
