/** Checks the size of the built page. */
import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';

const DIST = resolve(import.meta.dirname, '../../../../dist/console');
const KIB = 1_024;
const FIRST_LOAD_BYTES = 60 * KIB;
const SCREEN_BYTES = 40 * KIB;

const read = (path: string): string => gunzipSync(readFileSync(`${DIST}/${path}.gz`)).toString();
const sizeOf = (path: string): number => readFileSync(`${DIST}/${path}.gz`).length;
const total = (paths: Iterable<string>): number => [...paths].reduce((sum, path) => sum + sizeOf(path), 0);

/** Returns the files that a script names, and the files that those need before they run. */
function importsOf(path: string, known = new Set<string>()): Set<string> {
  if (known.has(path)) return known;
  known.add(path);
  if (!path.endsWith('.js')) return known;
  for (const [, name] of read(path).matchAll(/(?:import|from)\s*"\.\/([\w.-]+)"/g))
    importsOf(`assets/${name}`, known);
  return known;
}

describe('the page', () => {
  const html = read('index.html');
  const first = new Set(
    [...html.matchAll(/(?:src|href)="\.\/([^"]+)"/g)].flatMap(([, path]) => [...importsOf(path!)]),
  );

  it('loads within 60 KiB', () => {
    expect(first.size).toBeGreaterThan(2);
    expect(total(first) + sizeOf('index.html')).toBeLessThan(FIRST_LOAD_BYTES);
  });

  it('needs less than 40 KiB more for any screen, but for the editor', () => {
    const files = readdirSync(`${DIST}/assets`).filter((name) => name.endsWith('.gz'));
    const screens = files
      .map((name) => `assets/${name.slice(0, -3)}`)
      .filter((path) => /-screen-/.test(path));
    expect(screens.filter((path) => path.endsWith('.js')).length).toBe(5);
    for (const screen of screens) {
      const more = [...importsOf(screen)].filter(
        (path) => !first.has(path) && !/\/(?:editor|sql-screen)-/.test(path),
      );
      expect(total(more), screen).toBeLessThan(SCREEN_BYTES);
    }
  });

  it('comes with the licences of all that it is made of', () => {
    const texts = read('licenses.txt');
    for (const name of ['preact', '@codemirror/view', '@lezer/common']) expect(texts).toContain(name);
  });
});
