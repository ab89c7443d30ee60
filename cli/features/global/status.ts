/** Shows the regions of the global volumes in the cluster status. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import type { StatusPart } from '../../reports/status-part.ts';
import type { Style } from '../../terminal/style.ts';
import { printableFields } from '../../terminal/width.ts';
import { globalText } from './global-report.ts';

export const STATUS_PART: StatusPart = { lines: { appendix: regionsSection } };

function regionsSection({ computeNodes = [], volumes }: ClusterReport, style: Style): readonly string[] {
  const global = computeNodes
    .flatMap((node) => node.global ?? [])
    .filter(({ name }) => volumes.some((volume) => volume.name === name));
  return global.length === 0 ? [] : [style.bold('Regions'), globalText(printableFields(global), style)];
}
