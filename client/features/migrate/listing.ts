/** Lists everything in a folder of migrations. It follows links. */
import { readdir, realpath, stat } from 'node:fs/promises';
import { join, relative, resolve, sep } from 'node:path';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { badRequest } from '../../../src/base/errors.ts';
import type { Listing } from './formats/format.ts';
import { SourceFile } from './formats/source-file.ts';

/** Git, editors, macOS and Kubernetes keep hidden entries, such as ._001_users.sql. A person made .001_users.sql. */
const OF_A_PROGRAM = /^\.(?![Vv]?\d.*\.sql$)|^node_modules$/;

export interface FullListing extends Listing {
  readonly subfolders: readonly string[];
  /** Broken links, subfolders that cannot be listed, and what is neither a file nor a folder. */
  readonly unreadable: readonly string[];
}

/** `ignore` has paths in the folder or from the working directory, in which `*` stands for any text. */
export async function list(
  folder: string,
  ignore: readonly string[],
  encoding: string | null,
): Promise<FullListing> {
  const patterns = ignore
    .flatMap((path) => [resolve(folder, path), resolve(path)])
    .map((path) => relative(folder, path).replaceAll(sep, '/'))
    .map((path) => new RegExp(`^${path.split('*').map(RegExp.escape).join('.*')}$`));
  const isIgnored = (path: string): boolean => patterns.some((pattern) => pattern.test(path));
  const paths: string[] = [];
  const subfolders: string[] = [];
  const unreadable: string[] = [];
  const visit = async (prefix: string, ancestors: readonly string[]): Promise<void> => {
    const real = await realpath(join(folder, prefix));
    if (ancestors.some((ancestor) => join(ancestor, sep).startsWith(join(real, sep)))) return;
    for (const name of (await readdir(real)).sort()) {
      const path = `${prefix}${name}`;
      if (OF_A_PROGRAM.test(name) || isIgnored(path)) continue;
      const stats = await stat(join(real, name)).catch(() => null);
      if (stats?.isDirectory()) {
        await visit(`${path}/`, [...ancestors, real]).then(
          () => subfolders.push(path),
          () => unreadable.push(path),
        );
      } else (stats?.isFile() ? paths : unreadable).push(path);
    }
  };
  await visit('', []).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR')
      throw fileError(`cannot read ${folder}`, folder, error, 'name another folder');
    const nextStep = 'Name the folder that has the migrations first, and then the volumes.';
    throw badRequest(`${folder} ${error.code === 'ENOENT' ? 'does not exist' : 'is not a folder'}`, {
      nextStep,
    });
  });
  const files = new Map<string, SourceFile>();
  const file = (path: string): SourceFile =>
    files.getOrInsertComputed(path, () => new SourceFile(join(folder, path), encoding));
  return { paths, subfolders, unreadable, file, isIgnored };
}
