/**
 * Mirrors a data directory, so that a storage node can start on the mirror and leave the original as it is. A start
 * replays the journal, repairs damage and lets LevelDB write new files. The large files are never modified, so the mirror has
 * symbolic links to them, and copies of the others. Deleting a link deletes no original.
 */
import { constants } from 'node:fs';
import { access, chmod, copyFile, mkdir, readdir, stat, symlink } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { findVersion } from './adapters/leveldb-files/store-version.ts';
import { listStore } from './adapters/store-listing.ts';

const WRITTEN_ONCE = /\.(?:extents|values)$/;
const LOCK = join('lock', 'LOCK');

/** Whoever takes the mirror's lock also holds the original's, unless that is read-only. */
export async function mirrorDirectory(original: string, mirror: string): Promise<void> {
  const from = resolve(original);
  await mirrorFolder(from, mirror);
  const isLockable = await access(join(from, LOCK), constants.W_OK).then(
    () => true,
    () => false,
  );
  await mkdir(join(mirror, 'lock'));
  if (isLockable) await symlink(join(from, LOCK), join(mirror, LOCK));
}

async function mirrorFolder(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true, mode: 0o700 });
  const tables = await tablesToLink(from);
  for (const name of await readdir(from)) {
    if (name === 'lock' || name === 'lost+found') continue;
    const [source, target] = [join(from, name), join(to, name)];
    const stats = await stat(source);
    if (stats.isDirectory()) await mirrorFolder(source, target);
    else if (WRITTEN_ONCE.test(name) || tables.has(name)) await symlink(source, target);
    else if (stats.isFile()) {
      await copyFile(source, target, constants.COPYFILE_FICLONE);
      await chmod(target, 0o600);
    }
  }
}

/**
 * Returns the names of the tables that LevelDB will not write. After a crash, it uses the numbers of unfinished tables
 * again, and would overwrite the original through a link. A store without a valid MANIFEST is only read, and then replaced.
 */
async function tablesToLink(folder: string): Promise<ReadonlySet<string | undefined>> {
  const listing = await listStore(folder);
  if (listing.tables.size === 0) return new Set();
  const found = basename(folder).endsWith('.unchecked') ? null : await findVersion(listing, []);
  if (found === null || found === 'unused') return new Set(listing.tables.values());
  return new Set(found.version.tables.map(({ number }) => listing.tables.get(number)));
}
