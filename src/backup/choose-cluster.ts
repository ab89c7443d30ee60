/**
 * Decides whose backup a name means when several clusters have used one store. Nothing in the store tells a recovery
 * after a loss from a drill, so only the user can choose between the clusters that have a tenant.
 *
 * Invariants
 * 1. The cluster that the user names comes first, and then the cluster that restores.
 * 2. Otherwise no cluster's backup of a tenant is passed over: the result has them all.
 * 3. An incomplete backup decides the tenant's state, but takes its rows from the backup before it.
 */
import { exactId } from './lineage.ts';

export interface ClusterLife {
  /** When the cluster last stored anything. */
  readonly aliveAtMicros: number;
}

/** What one cluster's backups say of one tenant of the name. */
export interface TenantHistory extends ClusterLife {
  readonly clusterId: string | null;
  readonly tenantId: string;
  /** When the cluster created or recovered the tenant. */
  readonly begunAtMicros: number;
  /** The time of the last commit, reset or drop, or 0. */
  readonly writtenAtMicros: number;
  /** The tokens and restrictions in a form that can be compared, and when they were stored. */
  readonly access: string;
  readonly accessAtMicros: number;
  readonly isDropped: boolean;
  /** False until the first copy of the rows has been uploaded. */
  readonly isComplete: boolean;
  /** True if the volume has neither pages nor tokens. */
  readonly isUnused: boolean;
}

export interface Viewpoint {
  /** The id, or a prefix of the id, of the cluster that the user has named. */
  readonly fromCluster?: string | undefined;
  /** The cluster that restores. A restore to a file has none. */
  readonly ownCluster?: string | undefined;
  /** A recovery looks for a lost cluster's volume even if its own cluster has one of that name. */
  readonly isRecovery?: boolean;
}

export interface HistoryChoice {
  /** For each tenant, the history that has its present state, or all that may have it. */
  readonly current: readonly TenantHistory[];
  /** Those of them that the name means. If they are of several clusters, the user must choose. */
  readonly chosen: readonly TenantHistory[];
  /** The histories that have the rows of `chosen`. */
  readonly sources: readonly TenantHistory[];
  /** The histories whose revocations do not count, because the cluster before them went on accepting those tokens. */
  readonly drills: readonly TenantHistory[];
}

/** Every cluster creates this volume by itself. */
const AUTOMATIC_NAME = 'main';

export function chooseHistory(name: string, all: readonly TenantHistory[], view: Viewpoint): HistoryChoice {
  const histories = all.toSorted((a, b) => a.begunAtMicros - b.begunAtMicros);
  const ofTenant = (id: string) => histories.filter(({ tenantId }) => tenantId === id);
  const current = [...new Set(histories.map(({ tenantId }) => tenantId))].flatMap((id) =>
    currentOf(ofTenant(id), view),
  );
  const passedOver = histories.filter((one) => !current.includes(one));
  const drills = passedOver.filter((one) =>
    histories.some(
      (other) =>
        precedes(other, one) &&
        (other.clusterId === view.ownCluster || other.aliveAtMicros > one.accessAtMicros),
    ),
  );
  // A drill may also have given the name to a tenant of its own.
  const isOfDrill = ({ clusterId }: TenantHistory): boolean =>
    clusterId !== view.ownCluster && drills.some((drill) => drill.clusterId === clusterId);
  const chosen =
    view.fromCluster === undefined
      ? holdersOfName(
          name,
          preferring(current, (one) => !isOfDrill(one)),
          view,
        )
      : current.filter((one) => isNamed(one, view));
  const sources = chosen.flatMap((one) => {
    if (one.isComplete || one.isDropped) return one;
    const before = histories.filter((other) => other.isComplete && precedes(other, one));
    return before.length > 0 ? before : one;
  });
  return { current, chosen, sources, drills };
}

/** `histories` are of one tenant. */
function currentOf(histories: readonly TenantHistory[], view: Viewpoint): readonly TenantHistory[] {
  const named = histories.filter((one) => isNamed(one, view));
  if (named.length > 0) return named;
  const own = histories.find(({ clusterId }) => clusterId === view.ownCluster);
  return own === undefined ? histories : [own];
}

/** Chooses among tenants. It never separates two histories of one tenant. */
function holdersOfName(
  name: string,
  current: readonly TenantHistory[],
  { ownCluster, isRecovery = false }: Viewpoint,
): readonly TenantHistory[] {
  const hasAll = (one: TenantHistory, flag: 'isDropped' | 'isUnused'): boolean =>
    current.every((other) => other.tenantId !== one.tenantId || other[flag]);
  const isOwn = ({ clusterId }: TenantHistory): boolean => clusterId === ownCluster;
  const isAutomatic = (one: TenantHistory): boolean => name === AUTOMATIC_NAME && hasAll(one, 'isUnused');
  const living = preferring(current, (one) => !hasAll(one, 'isDropped'));
  const used = preferring(living, (one) => !isAutomatic(one) || (isOwn(one) && !isRecovery));
  // An empty volume may have been created only to receive another cluster's.
  if (!isRecovery) return preferring(used, (one) => isOwn(one) && !one.isUnused);
  const lost = preferring(used, (one) => !isOwn(one));
  return lost.every(isAutomatic) ? preferring(lost, ({ isComplete }) => isComplete).slice(0, 1) : lost;
}

export function isNamed(
  { clusterId }: Pick<TenantHistory, 'clusterId'>,
  { fromCluster }: Viewpoint,
): boolean {
  return fromCluster !== undefined && clusterId !== null && exactId(clusterId).startsWith(fromCluster);
}

export function precedes(earlier: TenantHistory, later: TenantHistory): boolean {
  return earlier.tenantId === later.tenantId && earlier.begunAtMicros < later.begunAtMicros;
}

/** Returns the items that pass the test, or all if none does. */
export function preferring<T>(items: readonly T[], test: (item: T) => boolean): readonly T[] {
  return items.some(test) ? items.filter(test) : items;
}
