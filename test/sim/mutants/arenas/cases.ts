/**
 * Runs the first case of the hint's `file` whose title contains its `title`. The file exports its cases by title, under
 * a name that ends in `_CASES`. If they need a rig, it also exports `runCase`, which runs one case on a new rig.
 */
import { extname } from 'node:path';
import { type Arena, fixedCase } from './arena.ts';

type Case = () => unknown;

interface CaseFile {
  readonly [name: `${string}_CASES`]: Readonly<Record<string, Case>>;
  readonly runCase?: (run: Case) => unknown;
}

export async function cases({ file, title }: Readonly<Record<string, unknown>>): Promise<Arena> {
  const path = `../../../../${String(file).replace(/\.ts$/, extname(import.meta.url))}`;
  const { runCase, ...exported }: CaseFile = await import(new URL(path, import.meta.url).href);
  const [, run] =
    Object.entries(exported)
      .flatMap(([name, byTitle]) => (name.endsWith('_CASES') ? Object.entries<Case>(byTitle) : []))
      .find(([whole]) => whole.includes(String(title))) ?? [];
  if (run === undefined) throw new Error(`there is no case '${title}' in ${file}`);
  return fixedCase(runCase === undefined ? run : () => runCase(run));
}
