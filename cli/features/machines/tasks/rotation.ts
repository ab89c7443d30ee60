/**
 * Takes a new set of keys through its stages on all machines. Each step can be repeated.
 *
 * Invariants
 * 1. No machine uses the new keys until all accept them, and a recovery kit has them.
 * 2. The old master key is given up only when no storage node and no backup needs it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { type MasterKeyFeature, releaseOldKeys } from '../../../commands/master-keys.ts';
import { keySourceIn, readMasterKeys } from '../../../../src/adapters/encryption/key-source.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type MachinesReport, problemOf } from '../../../../src/messages/machines.ts';
import { keyPathsOf } from '../key-paths.ts';
import { type KeySet, type LiveKeySet, liveSets, newKeySet } from '../key-sets.ts';
import { OwnAgent } from './own-agent.ts';
import { localTarget } from '../own-target.ts';
import { recordedBackup, writeKit } from './recovery-kit.ts';
import { DEFAULT_PATIENCE_MS, restartRolling } from './rolling-restart.ts';
import { readSettings } from '../settings-file.ts';
import { reread, type ThisMachine } from '../this-machine.ts';

/** In this time the nodes reload their files, and every running proxy asks for the cluster's CAs. */
const SPREAD_MS = 10_000;

export interface RotationOptions {
  /** True to stop before the old keys are retired. */
  readonly keepsOld: boolean;
  readonly features: readonly MasterKeyFeature[];
  readonly say: (text: string) => void;
  readonly onKit: (path: string) => void;
}

export async function rotateKeys(
  found: ThisMachine,
  { keepsOld, features, say, onKit }: RotationOptions,
): Promise<MachinesReport> {
  const { directory } = found;
  const live = (): readonly LiveKeySet[] => liveSets(reread(found).file.cluster.keySets);
  const agent = new OwnAgent(found);
  const settings = readSettings(directory);

  await share(agent, []);
  const backup = await recordedBackup(found);
  const generation = 1 + Math.max(...live().map((set) => set.generation));
  if (live().length === 1) await share(agent, [newKeySet(generation, 'accepted')]);
  else
    say(
      'Continuing the rotation that was begun earlier. If a disk was stolen since, rotate once more afterwards',
    );
  const [latest, ...older] = live() as [LiveKeySet, ...LiveKeySet[]];
  if (backup !== undefined) {
    const kit = await writeKit(reread(found), backup);
    onKit(kit.path);
    await agent.noteKit(kit);
  }
  if (latest.stage === 'accepted') {
    say('All machines accept the new keys. Waiting for the proxies to learn the new CA');
    await sleep(SPREAD_MS);
    await share(agent, [{ ...latest, stage: 'used' }]);
  }
  // A compute node reads its signing key and its master keys at its start.
  await restartRolling(agent, { patienceMs: DEFAULT_PATIENCE_MS, say });
  if (keepsOld) return agent.report();

  if (keySourceIn(settings) === null) {
    const path = keyPathsOf(directory).masterKeys;
    const admin = new AdminClient(localTarget(found));
    await releaseOldKeys(admin, await readMasterKeys({ kind: 'file', path }), path, features);
  }
  await share(
    agent,
    older.map(({ id, generation }): KeySet => ({ id, generation, stage: 'retired' })),
  );
  return agent.report();
}

/** Rejects unless all machines are well and have the same keys afterwards. */
async function share(agent: OwnAgent, keySets: readonly KeySet[]): Promise<void> {
  await agent.shareKeys(keySets);
  const { machines } = await agent.report();
  const stamp = machines[0]?.state?.keyStamp;
  const behind =
    machines.find((machine) => problemOf(machine) !== null) ??
    machines.find(({ state }) => state?.keyStamp !== stamp);
  if (behind === undefined) return;
  const why = problemOf(behind) ?? 'it has other keys';
  throw new TidemarkError('UNAVAILABLE', `the rotation cannot go on, because of ${behind.name}: ${why}`, {
    nextStep: 'Start or replace that machine, as `tidemark status` advises, and run this command again.',
  });
}
