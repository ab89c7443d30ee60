/**
 * The recovery kit: one file with all that a new cluster needs to open the backup, and to accept the applications' tokens.
 * It lacks the CA, so the machines of the lost cluster cannot pass for those of the new one.
 */
import { join, resolve } from 'node:path';
import * as v from 'valibot';
import { readWholeText } from '../../../client/text/text-file.ts';
import { badRequest, unlessThrown } from '../../../src/base/errors.ts';
import { writeSecret } from '../directory.ts';
import { acceptedKeys, liveSets } from '../key-sets.ts';
import { readSettings } from '../settings-file.ts';
import type { ThisMachine } from '../this-machine.ts';

const KIT = v.object({
  tidemarkRecoveryKit: v.literal(1),
  name: v.string(),
  settings: v.record(v.string(), v.string()),
  tokenKey: v.string(),
  masterKeys: v.pipe(v.array(v.string()), v.minLength(1)),
});
export type RecoveryKit = v.InferOutput<typeof KIT>;

/** Returns the kit's path. Its name has the id of the latest keys, so it never replaces a kit with other keys. */
export async function writeKit({ directory, file }: ThisMachine, folder: string): Promise<string> {
  const { name, keySets } = file.cluster;
  const sets = liveSets(keySets);
  const [latest] = sets;
  const kit: RecoveryKit = {
    tidemarkRecoveryKit: 1,
    name,
    settings: readSettings(directory),
    tokenKey: (latest?.keys ?? acceptedKeys(keySets)[0]).tokenKey,
    masterKeys: sets.flatMap(({ keys }) => keys.masterKeys),
  };
  const path = resolve(join(folder, `${name}-recovery-kit-${latest?.id}.json`));
  await writeSecret(path, `${JSON.stringify(kit, null, 2)}\n`);
  return path;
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
