/** Lays out the built package in a folder as npm installs it: with its dependencies, and without optional peers. */
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../../..');

/** Returns the path of the command, and a function that installs one more package. */
export function installPackage(folder: string) {
  const isPacked = (path: string): boolean => !relative(ROOT, path).startsWith('dist/.');
  for (const name of ['package.json', 'dist'])
    cpSync(join(ROOT, name), join(folder, name), { recursive: true, filter: isPacked });
  const install = (name: string): void => {
    const link = join(folder, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules', name), link);
  };
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  for (const name of Object.keys(dependencies)) install(name);
  return { main: join(folder, 'dist/cli/main.js'), install };
}
