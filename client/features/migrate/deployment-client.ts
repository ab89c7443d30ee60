/** The requests that an online migration makes about one volume. */
import type {
  Comparison,
  DeploymentStatus,
  FinishedReplay,
  FollowRequest,
  Progress,
  Switched,
} from '../../../compute-node/features/deploy/api.ts';
import { ignoring, orElse } from '../../../src/base/errors.ts';
import { AdminClient } from '../../remote/admin.ts';
import { HranaSqlClient } from '../../remote/hrana-client.ts';
import { type Target, withVolume } from '../../remote/target.ts';
import { endedBefore } from '../../remote/unreachable.ts';
import type { Connect } from '../../remote/connection.ts';

export interface DeploymentClient {
  /** The name of the volume that clients use. */
  readonly name: string;
  connectTo(volume: string): Connect;
  /** Returns null if the volume has no deployment. */
  status(): Promise<DeploymentStatus | null>;
  create(label: string, migration: string): Promise<DeploymentStatus>;
  follow(request: FollowRequest): Promise<DeploymentStatus>;
  beginReplay(clone: string): Promise<unknown>;
  verify(replay: FinishedReplay): Promise<Comparison>;
  switch(): Promise<Switched>;
  /** Ends the deployment and drops green. With a label, it ends only that deployment, before its switch. */
  abandon(label: string | undefined): Promise<unknown>;
  /** Ends the deployment of an earlier online migration, which has been switched. */
  finishEarlier(): Promise<unknown>;
  /** Does not fail: a clone that cannot be dropped now expires. */
  dropClone(clone: string): Promise<unknown>;
}

const NO_TIMEOUT = 0;

/** `onActivity` gets what the compute node reports during a long request. */
export function remoteDeployment(target: Target, onActivity: (activity: string) => void): DeploymentClient {
  const { volume: name } = target;
  const [admin, names] = [new AdminClient(target), [name]];
  const connectTo =
    (volume: string): Connect =>
    () =>
      HranaSqlClient.open(withVolume(target, volume));
  const resultOf = async <End extends { readonly kind: 'end' }>(
    lines: AsyncIterable<Progress | End>,
  ): Promise<Omit<End, 'kind'>> => {
    let cause: unknown;
    try {
      for await (const line of lines) {
        if (line.kind === 'progress') onActivity(activityOf(line));
        if (line.kind !== 'end') continue;
        const { kind: _, ...result } = line;
        return result;
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ECONNRESET') throw error;
      cause = error;
    }
    throw endedBefore('its result', 'OUTCOME_UNKNOWN', undefined, cause);
  };
  return {
    ...{ name, connectTo },
    status: () =>
      admin
        .call('GET /-/deployments/NAME', { names }, NO_TIMEOUT)
        .catch(orElse(null, 'DEPLOYMENT_NOT_FOUND')),
    create: (label, migration) =>
      admin.call(
        'POST /-/deployments/NAME',
        { names, body: { label, migration, spareNames: true } },
        NO_TIMEOUT,
      ),
    follow: ({ maps, mapsBack, own, renames = [], drops = [], seeded = [], online }) => {
      const lists = { own: [...own], renames: [...renames], drops: [...drops], seeded: [...seeded] };
      const body = { maps, mapsBack, ...lists, online };
      return resultOf(admin.lines('POST /-/deployments/NAME/follow', { names, body }));
    },
    beginReplay: (clone) =>
      resultOf(admin.lines('POST /-/deployments/NAME/replay', { names, body: { clone } })),
    verify: ({ clone, uncompared }) => {
      const body = { replay: { clone, uncompared: [...uncompared] } };
      return resultOf(admin.lines('POST /-/deployments/NAME/verify', { names, body }));
    },
    switch: () => resultOf(admin.lines('POST /-/deployments/NAME/switch', { names })),
    abandon: (label) => admin.call('POST /-/deployments/NAME/finish', { names, body: { label } }, NO_TIMEOUT),
    finishEarlier: () =>
      admin.call('POST /-/deployments/NAME/finish', { names, body: { isSelfEnding: true } }, NO_TIMEOUT),
    dropClone: (clone) =>
      admin.call('DELETE /-/volumes/NAME', { names: [clone] }, NO_TIMEOUT).catch(ignoring()),
  };
}

function activityOf(progress: Extract<Progress, { readonly kind: 'progress' }>): string {
  if (progress.step === 'catching-up') return `catching up, with a lag of ${Math.round(progress.lagMs)} ms`;
  if (progress.step === 'backing-up') return 'waiting for the backup of green';
  const { table, tablesDone, tables, rows } = progress;
  return `comparing ${table}, table ${tablesDone + 1} of ${tables}; ${rows.toLocaleString('en')} rows so far`;
}

/** Returns true for a switched online migration, which gives way to the next migration. */
export function givesWay(status: DeploymentStatus | null): boolean {
  return status?.live === 'green' && status.migration !== undefined;
}
