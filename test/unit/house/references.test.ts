/** Checks that the files and pages named in comments and docs exist, and that the manual keeps its shape. */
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
const pages = [
  ...files.filter((file) => file.endsWith('.md')),
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
];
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

/** The files and folders that a page links to, relative to the root. */
function targetsOf(page: string): string[] {
  return [...read(page).matchAll(/\]\((?!https?:|#)([^)#\s]+)[^)]*\)/g)].map(([, target = '']) =>
    join(dirname(page), target),
  );
}

function anchorsOf(page: string): string[] {
  const withoutCode = read(page).replace(/^```.*?^```/gms, '');
  return [...withoutCode.matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  );
}

it('every link between pages leads somewhere', () => {
  const lost = pages.flatMap((page) =>
    targetsOf(page)
      .filter((target) => !existsSync(join(root, target)))
      .map((target) => `${page} links to ${target}`),
  );
  expect(lost).toEqual([]);
});

it('every link to a heading finds it', () => {
  const lost = pages.flatMap((page) =>
    [...read(page).matchAll(/\]\(([\w./-]*\.md|)#([\w-]+)\)/g)]
      .filter(
        ([, target, anchor = '']) => !anchorsOf(target ? join(dirname(page), target) : page).includes(anchor),
      )
      .map(([link]) => `${page} has ${link}`),
  );
  expect(lost).toEqual([]);
});

it('every page and heading that a message, a comment, a manifest or an alert names exists', () => {
  const lost = [...files, ...readdirSync(root)]
    .filter((file) => /(?:\.(?:tsx?|ya?ml|example)|dashboard\.json|Dockerfile)$/.test(file))
    .flatMap((file) =>
      [...read(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
        .filter(
          ([, page = '', anchor]) => !pages.includes(page) || (anchor && !anchorsOf(page).includes(anchor)),
        )
        .map(([name]) => `${file} names ${name}`),
    );
  expect(lost).toEqual([]);
});

it.each([
  ['docs/README.md', ['docs', 'docs/guides', 'docs/operation', 'docs/reference']],
  ['docs/internals/README.md', ['docs/internals']],
])('the index %s lists every page', (index, folders) => {
  const listed = [index, ...targetsOf(index)];
  expect(pages.filter((page) => folders.includes(dirname(page)) && !listed.includes(page))).toEqual([]);
});

/** Counts as `wc -w` does. */
const wordsIn = (text: string): number => text.match(/\S+/g)?.length ?? 0;

it.each(pages.filter((page) => /^docs\/(?:guides|operation)\//.test(page)))(
  '%s is short, and begins with its commands',
  (page) => {
    const text = read(page);
    expect(wordsIn(text)).toBeLessThanOrEqual(2_500);
    expect(text).toContain('```');
    expect(wordsIn(text.slice(0, text.indexOf('```')))).toBeLessThanOrEqual(120);
  },
);

it('the package has every file that its pages link to', () => {
  // npm always packs the README and the licence.
  const packed: string[] = [...JSON.parse(read('package.json')).files, 'README.md', 'LICENSE'];
  const isPacked = (path: string): boolean => packed.some((entry) => `${path}/`.startsWith(`${entry}/`));
  const lost = pages.filter(isPacked).flatMap((page) =>
    targetsOf(page)
      .filter((target) => !isPacked(target))
      .map((target) => `${page} links to ${target}`),
  );
  expect(lost).toEqual([]);
});
