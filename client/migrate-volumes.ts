/** Implements `import { migrate } from 'tidemark'`. */
import { fileURLToPath } from 'node:url';
import { toClientError } from './convert-errors.ts';
import { LibsqlError } from './errors.ts';
import { DEFAULT_URL, parseTarget } from './remote/target.ts';
import { migrateAll } from './migrate/all-volumes.ts';
import type { MigrateOptions, MigrateResult } from './migrate/api.ts';
import { readFolder } from './migrate/folder.ts';
import { selectVolumes } from './migrate/select-volumes.ts';

export async function migrateVolumes(options: MigrateOptions): Promise<MigrateResult> {
  let result: MigrateResult;
  try {
    const target = parseTarget(options.url ?? DEFAULT_URL, options.authToken ?? null);
    const path = options.folder instanceof URL ? fileURLToPath(options.folder) : options.folder;
    const folder = await readFolder(path, options);
    const wanted = [options.volumes ?? target.volume].flat();
    result = await migrateAll(
      target,
      folder,
      { wanted, volumes: await selectVolumes(target, wanted) },
      options,
    );
  } catch (error) {
    throw toClientError(error);
  }
  for (const { volume, error } of result.volumes) {
    if (error === undefined) continue;
    const message = `volume ${volume}: ${error.message}${error.nextStep === null ? '' : `; ${error.nextStep}`}`;
    throw Object.assign(new LibsqlError(message, error.code), { result });
  }
  return result;
}
