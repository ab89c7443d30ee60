/** A client for the timeline routes of the admin API: clones, snapshots, backtracks and history windows. */
import type { AdminRequest, AdminRoute, BodyOf, ResponseOf } from '../../compute-node/server/admin/api.ts';
import type {
  Backtracked,
  BacktrackOptions,
  Clone,
  HistoryWindow,
  Snapshot,
  VolumeNode,
  VolumeSettings,
} from '../../compute-node/timelines/api.ts';
import type { StoredPurpose } from '../../src/register/purpose.ts';
import { AdminClient } from './admin.ts';
import type { Target } from './target.ts';

/** A change may first have to take over the volume and wait for a quorum. */
export const CHANGE_TIMEOUT_MS = 60_000;

export class TimelinesClient {
  readonly #admin: AdminClient;

  constructor(target: Target) {
    this.#admin = new AdminClient(target);
  }

  async volumes(): Promise<readonly VolumeNode[]> {
    return (await this.#admin.call('GET /-/tree')).volumes;
  }

  /** Creates the clone `name` from `source`, which is VOLUME or VOLUME@WHEN. */
  clone(
    source: string,
    name: string,
    expiresInMs?: number,
    purpose: StoredPurpose = 'user',
    backup?: boolean,
  ): Promise<Clone> {
    return this.#change('POST /-/clones', { body: { source, name, expiresInMs, purpose, backup } });
  }

  changeExpiry(
    volume: string,
    expiresInMs: number | null,
  ): Promise<ResponseOf<'PUT /-/volumes/NAME/expiry'>> {
    return this.#change('PUT /-/volumes/NAME/expiry', { names: [volume], body: { expiresInMs } });
  }

  drop(volume: string, force: boolean, skipBackup = false): Promise<ResponseOf<'DELETE /-/volumes/NAME'>> {
    const query = { ...(force && { force }), ...(skipBackup && { 'skip-backup': true }) };
    return this.#change('DELETE /-/volumes/NAME', { names: [volume], query });
  }

  backtrack(volume: string, to: string, options: BacktrackOptions = {}): Promise<Backtracked> {
    return this.#change('POST /-/volumes/NAME/backtrack', {
      names: [volume],
      body: { to, ...options },
    });
  }

  /** Creates a snapshot at the point in time `at`, or of the current state if `at` is null. */
  createSnapshot(volume: string, name: string, at: string | null): Promise<Snapshot> {
    return this.#change('POST /-/volumes/NAME/snapshots', {
      names: [volume],
      body: { name, at: at ?? undefined },
    });
  }

  async snapshots(volume: string): Promise<readonly Snapshot[]> {
    return (await this.#admin.call('GET /-/volumes/NAME/snapshots', { names: [volume] })).snapshots;
  }

  dropSnapshot(volume: string, name: string): Promise<Snapshot> {
    return this.#change('DELETE /-/volumes/NAME/snapshots/NAME', { names: [volume, name] });
  }

  settings(volume: string): Promise<VolumeSettings> {
    return this.#admin.call('GET /-/volumes/NAME/settings', { names: [volume] });
  }

  changeSettings(volume: string, body: BodyOf<'PUT /-/volumes/NAME/settings'>): Promise<VolumeSettings> {
    return this.#change('PUT /-/volumes/NAME/settings', { names: [volume], body });
  }

  window(volume: string): Promise<HistoryWindow> {
    return this.#admin.call('GET /-/volumes/NAME/window', { names: [volume] });
  }

  setWindow(volume: string, windowMs: number): Promise<HistoryWindow> {
    return this.#change('PUT /-/volumes/NAME/window', { names: [volume], body: { windowMs } });
  }

  #change<R extends AdminRoute>(route: R, request: AdminRequest<R>): Promise<ResponseOf<R>> {
    return this.#admin.call(route, request, CHANGE_TIMEOUT_MS);
  }
}
