/**
 * The recovery kit: one file with all that a new cluster needs to open the backup, and to accept the applications' tokens.
 * It lacks the CA, so the machines of the lost cluster cannot pass for those of the new one.
 */
import { resolve } from 'node:path';
import * as v from 'valibot';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { readWholeText } from '../../../../client/text/text-file.ts';
import { badRequest, unlessThrown } from '../../../../src/base/errors.ts';
import { type WrittenKit, writeSecret } from '../directory.ts';
import { localTarget } from '../own-target.ts';
import { type LiveKeySet, liveSets } from '../key-sets.ts';
import { readSettings } from '../settings-file.ts';
import { requireOriginal, type ThisMachine } from '../this-machine.ts';

const KIT = v.object({
  tidemarkRecoveryKit: v.literal(1),
  name: v.string(),
  settings: v.record(v.string(), v.string()),
  tokenKey: v.string(),
  masterKeys: v.pipe(v.array(v.string()), v.minLength(1)),
});
export type RecoveryKit = v.InferOutput<typeof KIT>;

/** Returns the store that the cluster has recorded, which this machine's settings need not name. */
export async function recordedBackup(own: ThisMachine): Promise<string | undefined> {
  const admin = new AdminClient(localTarget(requireOriginal(own)));
  return (await admin.call('GET /-/status', { query: { limit: 1 } })).protections?.backup?.url;
}

/** Writes the kit into the working directory. Its name has the id of the latest keys, so it never replaces a kit with other keys. */
export async function writeKit(
  { directory, file }: ThisMachine,
  backup: string,
): Promise<WrittenKit & { readonly path: string }> {
  const { name, keySets } = file.cluster;
  const sets = liveSets(keySets);
  const latest = sets[0] as LiveKeySet;
  const kit: RecoveryKit = {
    tidemarkRecoveryKit: 1,
    name,
    settings: { ...readSettings(directory), TIDEMARK_BACKUP: backup },
    tokenKey: latest.keys.tokenKey,
    masterKeys: sets.flatMap(({ keys }) => keys.masterKeys),
  };
  const path = resolve(`${name}-recovery-kit-${latest.id}.json`);
  await writeSecret(path, `${JSON.stringify(kit, null, 2)}\n`);
  return { path, keySet: latest.id, store: backup };
}

/** Throws BAD_REQUEST, which never quotes the file. */
export function readKit(path: string): RecoveryKit {
  const text = readWholeText(path);
  const kit = unlessThrown(() => JSON.parse(text) as unknown, null);
  if (v.is(KIT, kit)) return kit;
  throw badRequest(`${path} is not a recovery kit, or is damaged`, {
    nextStep:
      'Give the file NAME-recovery-kit-….json that `tidemark init` or the last `tidemark rotate` wrote.',
  });
}
