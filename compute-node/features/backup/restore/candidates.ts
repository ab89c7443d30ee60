/** Narrows a name's backups down to those that a request can mean, and describes them if it can mean several. */
import {
  chooseHistory,
  isNamed,
  precedes,
  preferring,
  type TenantHistory,
  type Viewpoint,
} from '../../../../src/backup/choose-cluster.ts';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';
import { formatTime } from '../../../../src/timeline/point-in-time.ts';
import {
  awaitsFirstCopy,
  hasContent,
  historiesOf,
  type Holder,
  isSucceeded,
  lastInCluster,
} from './holders.ts';
import { requireOwnPresent } from './lineages.ts';

/** Returns the backups that have the name's present state. Throws BAD_REQUEST if several clusters may have it. */
export function presentHolders(name: string, all: readonly Holder[], view: Viewpoint): readonly Holder[] {
  const { chosen } = chooseHistory(name, historiesOf(all), view);
  const present = lastOf(chosen, all);
  for (const holder of present) requireOwnPresent(holder);
  if (!chosen.every(({ isDropped }) => isDropped)) requireOneCluster(name, chosen, all);
  return present;
}

/** Works like `presentHolders` for a restore of the past, which needs no choice while the clusters agree on the tenant. */
export function tenantHolders(name: string, all: readonly Holder[], view: Viewpoint): readonly Holder[] {
  const { chosen } = chooseHistory(name, historiesOf(all), view);
  const agree = chosen.every(({ access, isDropped }) => !isDropped && access === chosen[0]?.access);
  const isSettled = agree && lastOf(chosen, all).every(({ shared }) => shared === undefined);
  return isSettled ? lastOf(chosen.slice(0, 1), all) : presentHolders(name, all, view);
}

/** Works like `presentHolders`, but replaces a backup that has no first copy yet with the one before it. */
export function newestHolders(name: string, all: readonly Holder[], view: Viewpoint): readonly Holder[] {
  const present = presentHolders(name, all, view);
  const [holder] = present;
  if (holder === undefined || present.length > 1 || holder.droppedAtMicros !== null) return present;
  const sources = chooseHistory(name, historiesOf(all), view).sources.filter(
    ({ tenantId }) => tenantId === holder.tenantId,
  );
  requireOneCluster(name, sources, all);
  // The volume before a masked one has the original values.
  const complete = all.filter((other) => !awaitsFirstCopy(other) && (other.isMasked || !holder.isMasked));
  const found = lastOf(sources, complete);
  return found.length > 0 ? found : present;
}

/** Returns the backups of the volumes that had the name then, or else all whose errors can explain why none did. */
export function holdersAt(
  name: string,
  all: readonly Holder[],
  micros: number,
  view: Viewpoint,
): readonly Holder[] {
  const histories = historiesOf(all);
  const begun = histories.filter(
    (one) =>
      (one.begunAtMicros <= micros && one.isComplete) || !histories.some((other) => precedes(other, one)),
  );
  const { current } = chooseHistory(name, begun, view);
  const possible = ofNamedTenants(all, view).filter(
    (holder) => hasContent(holder) && current.includes(holder.history),
  );
  const then = possible.filter(
    (holder) => existedAt(holder, micros) && !isSucceeded(holder, possible, micros),
  );
  const rivals = current
    .filter(({ tenantId }) => then.some((holder) => holder.tenantId === tenantId))
    .map((one) => ({ ...one, isDropped: one.isDropped && one.writtenAtMicros < micros }));
  const { chosen } = chooseHistory(name, rivals, view);
  const meant = chosen.length > 0 ? chosen : rivals;
  requireOneCluster(name, meant, all);
  return then.length === 0
    ? possible
    : preferring(then, ({ clusterId }) => clusterId === meant[0]?.clusterId);
}

/** If the user has named a cluster, this leaves its backups and those that it has recovered from. */
export function ofNamedTenants(all: readonly Holder[], view: Viewpoint): readonly Holder[] {
  if (view.fromCluster === undefined) return all;
  const named = historiesOf(all).filter((one) => isNamed(one, view));
  return all.filter(({ history }) => named.some((one) => one === history || precedes(history, one)));
}

function lastOf(histories: readonly TenantHistory[], all: readonly Holder[]): readonly Holder[] {
  const last = lastInCluster(all).filter(({ history }) => histories.includes(history));
  return preferring(last, ({ droppedAtMicros }) => droppedAtMicros === null);
}

/** Returns the histories that may have the present state of this backup's tenant. Lineages have rules of their own. */
export function rivalsOf({ tenantId }: Holder, all: readonly Holder[]): readonly TenantHistory[] {
  return historiesOf(
    all.filter((one) => one.isCurrent && one.tenantId === tenantId && one.shared === undefined),
  );
}

export function requireOneCluster(
  name: string,
  histories: readonly TenantHistory[],
  all: readonly Holder[],
): void {
  const clusters = new Set(histories.map(({ clusterId }) => clusterId));
  if (clusters.size > 1)
    throw severalVolumes(
      name,
      all.filter(({ clusterId }) => clusters.has(clusterId)),
    );
}

export function severalVolumes(name: string, all: readonly Holder[]): TidemarkError {
  const isShared = new Set(all.map(({ clusterId }) => clusterId)).size > 1;
  const list = all
    .toSorted((a, b) => a.begunAtMicros - b.begunAtMicros)
    .map(isShared ? describedWithCluster : described);
  return badRequest(`the backup contains several volumes named '${name}': ${list.join('; ')}`, {
    nextStep: isShared
      ? 'Select a cluster with --from-cluster ID, or one backup with --id. The list begins with the oldest, so a drill or a successor comes after the cluster that it recovered from.'
      : 'Select one with --id.',
  });
}

export function describedWithCluster(holder: Holder): string {
  const { clusterId, history } = holder;
  if (clusterId === null) return described(holder);
  return `${described(holder)} of cluster ${clusterId}, last seen at ${formatTime(history.aliveAtMicros)}`;
}

/** Returns a note for each other cluster that has the name too. */
export function notesOnOtherClusters(chosen: Holder, all: readonly Holder[]): readonly string[] {
  const others = lastInCluster(all).filter(
    ({ clusterId, history, shared }) =>
      shared === undefined &&
      clusterId !== null &&
      clusterId !== chosen.clusterId &&
      !history.isUnused &&
      history.isComplete,
  );
  return others
    .filter(({ droppedAtMicros }) => droppedAtMicros === null)
    .map(
      (other) =>
        `cluster ${chosen.clusterId} was chosen, and --from-cluster selects another: ${describedWithCluster(other)}`,
    );
}

export function described({ archive, catalogue, droppedAtMicros }: Holder): string {
  const [from, to] = [catalogue.ranges[0]?.from, catalogue.newest];
  const range =
    from === undefined || to === null
      ? 'incomplete'
      : `${formatTime(from.micros)} to ${formatTime(to.micros)}`;
  return `${archive.id} (${range}${droppedAtMicros === null ? '' : ', dropped'})`;
}

function existedAt({ catalogue, label, droppedAtMicros }: Holder, micros: number): boolean {
  const hadName = label?.namePeriods?.some(
    ({ fromMicros, toMicros }) => fromMicros <= micros && micros < (toMicros ?? micros + 1),
  );
  if (hadName === false) return false;
  // The label records when the backup began, even after its first pieces are gone.
  const starts = [catalogue.ranges[0]?.from.micros, label?.begunAtMicros].flatMap((start) => start ?? []);
  const sinceMicros = starts.length === 0 ? 0 : Math.min(...starts);
  return sinceMicros <= micros && micros <= (droppedAtMicros ?? micros);
}
