/** Compiles mutated modules as the build does: it strips types and rewrites `.ts` imports to `.js`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformWithEsbuild } from 'vite';
import { applyEdits, editsByFile, type Mutant } from './mutant.ts';

export interface MutatedModule {
  /** The path of the `.ts` file, relative to the project root. */
  readonly file: string;
  readonly source: string;
}

/** Throws if an edit does not match its file, or if the result does not compile. */
export async function compileMutant(root: string, mutant: Mutant): Promise<readonly MutatedModule[]> {
  const modules: MutatedModule[] = [];
  for (const [file, edits] of editsByFile(mutant)) {
    const mutated = applyEdits(readFileSync(join(root, file), 'utf8'), edits);
    const { code } = await transformWithEsbuild(mutated, file, {
      target: 'es2023',
      sourcemap: false,
      tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    });
    modules.push({ file, source: code.replace(/(from\s+|import\s+)(["'])(\.[^"']+)\.ts\2/g, '$1$2$3.js$2') });
  }
  return modules;
}
