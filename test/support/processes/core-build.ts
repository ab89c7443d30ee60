/** Builds a copy of the source without some features, in the way that CONTRIBUTING.md says to remove one. */
import { execFile } from 'node:child_process';
import { cp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { FEATURE_ROOTS } from '../../ci/features.ts';
import { ROOT } from './real-cluster.ts';

const SOURCES = [
  'src',
  'storage-node',
  'compute-node',
  'cli',
  'client',
  'bench',
  'console',
  'proto',
  'scripts',
];
const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];

/** Copies the source to `folder`, and deletes the features' folders and their lines in the lists. */
export async function copyWithout(folder: string, names: ReadonlySet<string>): Promise<void> {
  for (const place of [...SOURCES, ...SETTINGS])
    await cp(join(ROOT, place), join(folder, place), { recursive: true });
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  if (names.has('console')) await rm(join(folder, 'console'), { recursive: true });
  for (const root of FEATURE_ROOTS) {
    for (const entry of await readdir(join(folder, root), { withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile()) await writeFile(path, listWithout(await readFile(path, 'utf8'), names));
      else if (names.has(entry.name)) await rm(path, { recursive: true });
    }
  }
}

function listWithout(list: string, names: ReadonlySet<string>): string {
  const lines = [...list.matchAll(/^(?:import \{ (\w+) \}|export .*) from '\.\/([\w-]+)\/.*\n/gm)];
  const kept = lines
    .filter(([, , name]) => names.has(name!))
    .reduce((text, [line, entry]) => text.replace(line, '').replace(`  ${entry},\n`, ''), list);
  return `${kept}export {};\n`;
}

async function run(folder: string, ...args: string[]): Promise<void> {
  await promisify(execFile)(process.execPath, args, { cwd: folder }).catch(
    (error: { stdout: string; stderr: string }) => {
      throw new Error(`${args.join(' ')} failed:\n${error.stdout}${error.stderr}`);
    },
  );
}

/** The build itself skips this check. */
export function checkTypes(folder: string): Promise<void> {
  return run(
    folder,
    'node_modules/typescript/bin/tsc',
    '-p',
    'tsconfig.build.json',
    '--noCheck',
    'false',
    '--noEmit',
  );
}

/** Returns the path of the `tidemark` command. */
export async function build(folder: string): Promise<string> {
  await run(folder, 'scripts/build.mjs');
  return join(folder, 'dist/cli/main.js');
}
