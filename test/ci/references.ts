/** Finds what a file refers to. It reads the paths in quotes, because CI plans before it installs a compiler. */
import { globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { ROOT } from './costs.ts';
import { FEATURE_ROOTS } from './features.ts';

/** The files of the tests and of the features, by path. Only scripts have their text. */
export type Tree = ReadonlyMap<string, string>;

export interface References {
  /** The files of the tree that it loads or reads. */
  readonly files: readonly string[];
  /** The files of the tree of which it imports types. */
  readonly types: readonly string[];
  /** The strings that may name a document or its folder, without a leading `../`. */
  readonly names: readonly string[];
}

/** A string, or the start of a template, that could be a path. */
const QUOTED = /['"`]([\w@-]*[./][\w./@-]*)(?=['"`$])/g;
const TYPE_IMPORT = /^(?:import|export) type [^;=]* from '[^']*';/gm;
const SCRIPT = /\.(?:tsx?|mjs)$/;
/** Where the compilers put the product and the tests. */
const COMPILED = /^(?:dist|build\/test)\//;

export function readTree(): Tree {
  const patterns = ['test', 'console', ...FEATURE_ROOTS].map((folder) => `${folder}/**/*.*`);
  const paths = globSync(patterns, { cwd: ROOT, exclude: ['**/node_modules', 'test/fixtures'] });
  return new Map(
    paths.map((path) => [path, SCRIPT.test(path) ? readFileSync(join(ROOT, path), 'utf8') : '']),
  );
}

export function referencesIn(tree: Tree): Map<string, References> {
  const references = new Map<string, References>();
  for (const [file, source] of tree) {
    const filesOf = (texts: string[]): string[] =>
      texts.map((text) => targetOf(file, text)).filter((path) => tree.has(path));
    const quoted = quotedIn(source.replace(TYPE_IMPORT, ''));
    references.set(file, {
      files: filesOf(quoted),
      types: filesOf(source.match(TYPE_IMPORT)?.flatMap(quotedIn) ?? []),
      names: quoted.map((text) => text.replace(/^(?:\.\.?\/)+|\/$/g, '')),
    });
  }
  return references;
}

/** Returns `starts`, and all that `next` leads to from them. */
export function closureOf(starts: Iterable<string>, next: (path: string) => Iterable<string>): Set<string> {
  const found = new Set(starts);
  for (const path of found) for (const other of next(path)) found.add(other);
  return found;
}

function quotedIn(source: string): string[] {
  return [...source.matchAll(QUOTED)].map(([, text = '']) => text);
}

/** Returns the path that a string in `file` names. For a compiled module, that is its source. */
function targetOf(file: string, text: string): string {
  const path = COMPILED.test(text) ? text : posix.join(posix.dirname(file), text);
  return path.replace(COMPILED, '').replace(/\.js$/, '.ts');
}
