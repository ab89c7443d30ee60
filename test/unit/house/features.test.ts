/** Checks that a feature can be removed: only the lists, and the features that declare it, import it. */
import { readFileSync } from 'node:fs';
import { ROOT } from '../../ci/costs.ts';
import { basename, dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { NODE_FEATURES } from '../../../compute-node/features/node-list.ts';
import { FEATURE_ROOTS, featureOf, readFeatureFolders } from '../../ci/features.ts';
import { circlesOf, ENTRY, files, filesWithConsole, isIn } from '../../support/source-files.ts';

const folders = readFeatureFolders();
const isList = (path: string): boolean => FEATURE_ROOTS.includes(dirname(path));

/** Also finds the imports that are loaded late, and the interfaces that a file adds to. */
function targetsOf({ path, lines, imports }: (typeof files)[number]): string[] {
  const late = [...lines.join('\n').matchAll(/(?:\bimport\(\s*|^declare module )'(\.[^']+)'/gm)];
  return [
    ...imports.map(({ target }) => target),
    ...late.map(([, specifier]) => join(dirname(path), specifier!)),
  ];
}

it('gives every feature an entry, which a list imports', () => {
  const listed = new Set(files.filter(({ path }) => isList(path)).flatMap(targetsOf));
  expect(folders.length).toBeGreaterThan(20);
  expect(
    folders.filter(({ needs, folder }) => needs === null || !listed.has(`${folder}/feature.ts`)),
  ).toEqual([]);
});

it('lets only the lists, and the features that declare it, import a feature', () => {
  const broken = filesWithConsole.flatMap((file) => {
    // The pages of the console are built apart from the folder that serves them.
    const path = file.path.replace(/^console\//, 'compute-node/features/console/');
    const own = folders.find(({ folder }) => isIn(path, folder));
    const mayImport = (target: string): boolean => {
      const feature = featureOf(target);
      if (isList(target)) return ENTRY.test(file.path);
      if (feature === null) return own === undefined || !ENTRY.test(target);
      if (isList(file.path))
        return basename(target).endsWith('feature.ts') || basename(file.path) === 'exports.ts';
      return own !== undefined && (feature === own.name || own.needs?.includes(feature) === true);
    };
    return targetsOf(file).flatMap((target) => (mayImport(target) ? [] : `${file.path} imports ${target}`));
  });
  expect(broken).toEqual([]);
});

it('has needs that exist, and that form no cycle', () => {
  const byName = Map.groupBy(folders, ({ name }) => name);
  const graph = new Map([...byName].map(([name, own]) => [name, own.flatMap(({ needs }) => needs ?? [])]));
  expect([...graph.values()].flat().filter((name) => !graph.has(name))).toEqual([]);
  expect(circlesOf(graph)).toEqual([]);
});

it("starts each of a node's features after those that it needs", () => {
  const names = NODE_FEATURES.map(({ name }) => name);
  const early = NODE_FEATURES.filter(({ needs }, at) => needs.some((name) => names.indexOf(name) > at));
  expect(early.map(({ name }) => name)).toEqual([]);
});

it('lists every feature in docs/ARCHITECTURE.md', () => {
  const page = readFileSync(join(ROOT, 'docs/ARCHITECTURE.md'), 'utf8');
  const rows = page.slice(page.indexOf('## Features')).matchAll(/^\| `([\w-]+)` \|/gm);
  expect([...rows].map(([, name]) => name).sort()).toEqual(
    [...new Set(folders.map(({ name }) => name))].sort(),
  );
});
