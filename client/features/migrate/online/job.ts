/** Does the work of `migrate({ online: true })` for one volume, and notes each step in its result. */

import { migrateVolume, type VolumeJob } from '../one-volume.ts';
import { remoteDeployment } from '../deployment-client.ts';
import { migrateOnline, type OnlineHooks, planOnline } from './online.ts';

export async function migrateVolumeOnline(job: VolumeJob): Promise<void> {
  const { target, folder, options, result, turn } = job;
  const { volume } = target;
  await migrateVolume({ ...job, options: { ...options, status: true } });
  if (options.status) return;
  const hooks: Required<OnlineHooks> = {
    onActivity: (activity) => options.onProgress?.({ kind: 'online', volume, activity }),
    onNotice: (text) => {
      if (!result.notices.includes(text)) result.notices.push(text);
      options.onProgress?.({ kind: 'notice', volume, text });
    },
  };
  const deployment = remoteDeployment(target, hooks.onActivity);
  if (result.state === 'behind' && !(await turn())) {
    result.state = 'skipped';
    return;
  }
  if (options.dryRun) {
    if (result.pending.length > 0) await planOnline(deployment, folder, options, hooks);
    hooks.onNotice(
      'The times are those of the plain command. With --online, writers wait only for the switch.',
    );
    return migrateVolume(job);
  }
  const online = await migrateOnline(deployment, folder, options, hooks);
  // Only the journal may still need the records of --baseline or --resolve.
  if (online === null) return result.state === 'behind' ? migrateVolume(job) : undefined;
  const { applied, assumed, ...outcome } = online;
  result.applied.push(...applied.map((name) => ({ name, lockMs: 0 })));
  result.assumed.push(...assumed);
  Object.assign(result, { state: 'migrated', pending: [], online: outcome });
}
