/** What a feature can add to the status, the live status and the topology. */
import type { PageRequest } from '../../src/access/paging.ts';
import type { CatalogEntry } from '../volumes/catalog.ts';
import type { Concern } from './concerns.ts';
import type { LiveStatus } from './live-status.ts';
import type { NarrowFeatures, OwnTopology } from './topology.ts';

/** Each feature adds what it reports of volumes in the cluster's status, with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the features fill it
export interface FeatureStatus {}

export interface StatusReporter {
  /** Returns the feature's fields of this node's topology, and the concerns that only this node knows. */
  ownTopology?(): Partial<OwnTopology>;
  /** Returns those of the feature's fields of any node that list volumes, with only the named ones. */
  narrowTopology?(node: OwnTopology, names: ReadonlySet<string>): Partial<OwnTopology>;
  /** Says why no write can begin on a volume whose primary is this node. */
  writeObstacle?(name: string): LiveStatus['obstacle'];
  /** Returns the concerns that follow from the listing, and from what the compute nodes have reported. */
  concerns?(volumes: readonly CatalogEntry[], nodes: readonly OwnTopology[]): readonly Concern[];
  /** Asks the cluster about the volumes, which are those of `page` if there is one. Null stands for all. */
  volumesReport?(volumes: readonly CatalogEntry[] | null, page: PageRequest | null): Promise<VolumesReport>;
  /** True if `tidemark serve` runs the node, so that advice names the commands for machines. */
  readonly isOnMachine?: boolean;
}

export interface VolumesReport {
  readonly concerns: readonly Concern[];
  /** Returns the feature's fields of the status, with only the volumes that are listed. */
  fields(isListed: (name: string) => boolean): FeatureStatus;
}

export function volumesReports(
  reporters: readonly StatusReporter[],
  volumes: readonly CatalogEntry[] | null,
  page: PageRequest | null,
): Promise<readonly VolumesReport[]> {
  return Promise.all(reporters.flatMap((reporter) => reporter.volumesReport?.(volumes, page) ?? []));
}

export function fieldsOf(
  reports: readonly VolumesReport[],
  isListed: (name: string) => boolean,
): FeatureStatus {
  return Object.assign({}, ...reports.map((report) => report.fields(isListed)));
}

export function narrowingBy(reporters: readonly StatusReporter[]): NarrowFeatures {
  return (node, names) =>
    Object.assign({}, ...reporters.map((reporter) => reporter.narrowTopology?.(node, names)));
}
