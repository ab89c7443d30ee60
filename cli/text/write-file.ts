/** Writes output files atomically. A failure never leaves a partial file or destroys the existing one. */
import { type FileHandle, open, realpath, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { sync } from '../../src/adapters/durable-files.ts';
import { deferred } from '../../src/base/cleanup.ts';
import { existsSync } from 'node:fs';
import { TidemarkError } from '../../src/base/errors.ts';

/**
 * `fill` writes to a temporary file, which `install` moves to `path` once it is complete and on disk. A link at
 * `path` is followed, and an existing file's permissions and owner are kept.
 */
export async function writeWhole<T>(
  path: string,
  fill: (file: FileHandle) => Promise<T>,
  install: (temporary: string, path: string) => Promise<void> = installFile,
): Promise<T> {
  const existing = await stat(path).catch(() => null);
  // A pipe or a device, such as /dev/stdout, must not be replaced.
  if (existing?.isFile() === false) return withFile(open(path, 'w'), fill);
  const target = existing === null ? path : await realpath(path);
  const temporary = join(dirname(target), `.${basename(target)}.${process.pid}.partial`);
  await using _ = deferred(() => rm(temporary, { force: true }));
  const result = await withFile(open(temporary, 'wx', existing === null ? 0o666 : 0o600), async (file) => {
    if (existing !== null) {
      // Only root can change a file's owner, and some file systems have no permissions.
      await file.chown(existing.uid, existing.gid).catch(() => undefined);
      await file.chmod(existing.mode & 0o777).catch(() => undefined);
    }
    const filled = await fill(file);
    await file.sync();
    return filled;
  });
  await install(temporary, target);
  return result;
}

async function installFile(temporary: string, path: string): Promise<void> {
  await rename(temporary, path);
  await sync(dirname(path));
}

async function withFile<T>(opening: Promise<FileHandle>, use: (file: FileHandle) => Promise<T>): Promise<T> {
  await using file = await opening;
  return await use(file);
}

export function refuseExisting(path: string): void {
  if (existsSync(path)) {
    throw new TidemarkError('IO_ERROR', `${path} already exists`, {
      nextStep: 'Add --force to overwrite it.',
    });
  }
}
