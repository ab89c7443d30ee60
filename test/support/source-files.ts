/** Reads the source files and their imports, for the house's tests. */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';

export const root = resolve(import.meta.dirname, '../..');
export const folders = ['src', 'storage-node', 'compute-node', 'cli', 'client', 'bench'] as const;

export interface SourceFile {
  readonly path: string;
  readonly lines: readonly string[];
  readonly imports: readonly { readonly target: string; readonly line: number }[];
}

function load(sourceFolders: readonly string[]): SourceFile[] {
  const files: SourceFile[] = [];
  for (const folder of sourceFolders) {
    for (const entry of readdirSync(join(root, folder), { recursive: true, withFileTypes: true })) {
      if (!entry.isFile() || !/\.tsx?$/.test(entry.name)) continue;
      const full = join(entry.parentPath, entry.name);
      const text = readFileSync(full, 'utf8');
      const imports = [
        ...text.matchAll(/^(?:import|export)\s[^;'"]*?from\s+'([^']+)'|^import\s+'([^']+)'/gms),
      ].map((match) => {
        const specifier = match[1] ?? match[2] ?? '';
        const target = specifier.startsWith('.')
          ? relative(root, resolve(dirname(full), specifier))
          : specifier;
        return {
          target,
          line: text.slice(0, match.index).split('\n').length,
        };
      });
      files.push({ path: relative(root, full), lines: text.split('\n'), imports });
    }
  }
  return files;
}

export const files = load(folders);
export const filesWithConsole = [...files, ...load(['console'])];

export function violations(check: (file: SourceFile) => string[]): string[] {
  return files.flatMap((file) => check(file).map((what) => `${file.path}:${what}`));
}

export const isIn = (path: string, place: string): boolean => path === place || path.startsWith(`${place}/`);

/** Returns the cycles of `graph`. */
export function circlesOf(graph: ReadonlyMap<string, Iterable<string>>): string[] {
  const done = new Set<string>();
  const circles: string[] = [];
  const visit = (place: string, trail: readonly string[]): void => {
    if (done.has(place)) return;
    const at = trail.indexOf(place);
    if (at >= 0) {
      circles.push([...trail.slice(at), place].join(' → '));
      return;
    }
    for (const next of graph.get(place) ?? []) if (graph.has(next)) visit(next, [...trail, place]);
    done.add(place);
  };
  for (const place of graph.keys()) visit(place, []);
  return circles;
}

/** The modules with which a process, a thread or the library starts. They pass the lists of features down. */
export const ENTRY =
  /^(?:compute-node\/(?:main\/[^/]+|thread-main)|cli\/(?:main|program)|client\/(?:open|in-process)|bench\/main)\.ts$/;
