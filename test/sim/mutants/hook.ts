/**
 * The module loader for one mutant. It supplies the changed source of
 * mutated modules and delegates all others. It appends each mutated module that it loads to `loadedFile`,
 * because a mutant that is never loaded proves nothing.
 */
import { appendFileSync } from 'node:fs';
import type { LoadHook } from 'node:module';

export interface HookData {
  /** Changed source by module URL. */
  readonly sources: Readonly<Record<string, string>>;
  readonly loadedFile: string;
}

let sources: HookData['sources'] = {};
let loadedFile = '';

export function initialize(data: HookData): void {
  sources = data.sources;
  loadedFile = data.loadedFile;
}

export const load: LoadHook = (url, context, nextLoad) => {
  const source = sources[url];
  if (source === undefined) return nextLoad(url, context);
  appendFileSync(loadedFile, `${url}\n`);
  return { format: 'module', source, shortCircuit: true };
};
