/** What a feature adds to the text of the cluster status. */
import type { Narrowing } from '../../client/remote/status-overview.ts';
import type { TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import type { Style } from '../terminal/style.ts';

/**
 * `nodeWarnings` follow the table of storage nodes, `facts` the line about the compute node, and `sections` the token
 * keys. Only `tidemark status` prints the `appendix`, and the shell's `.status` does not.
 */
type Place = 'nodeWarnings' | 'facts' | 'sections' | 'appendix';

export interface StatusPart extends Narrowing {
  /** Returns what needs attention, as clauses of the verdict. */
  readonly problems?: (report: ClusterReport) => readonly string[];
  readonly lines?: { readonly [P in Place]?: (report: ClusterReport, style: Style) => readonly string[] };
  /** A column of figures in the table of compute nodes. */
  readonly computeColumn?: { readonly head: string; readonly cell: (node: TopologyNode) => string };
}

export interface StatusFeature {
  readonly status?: () => Promise<StatusPart>;
}

export function loadStatusParts(features: readonly StatusFeature[]): Promise<readonly StatusPart[]> {
  return Promise.all(features.flatMap(({ status }) => status?.() ?? []));
}

export function linesAt(
  place: Place,
  parts: readonly StatusPart[],
  report: ClusterReport,
  style: Style,
): readonly string[] {
  return parts.flatMap(({ lines }) => lines?.[place]?.(report, style) ?? []);
}
