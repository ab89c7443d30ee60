/** Shows the machines in the cluster status, and their findings when there is no status. */
import { machineFindings } from '../../../compute-node/features/machines/findings.ts';
import type { MachinesReport } from '../../../src/messages/machines.ts';
import { findingsSection } from '../../reports/findings-report.ts';
import type { StatusPart } from '../../reports/status-part.ts';
import type { Style } from '../../terminal/style.ts';
import { printableFields } from '../../terminal/width.ts';
import { proxyCommand } from './machines-report.ts';

export const STATUS_PART: StatusPart = {
  lines: { facts: ({ machines }, style) => machineLines(machines, style) },
};

function machineLines(report: MachinesReport | undefined, style: Style): readonly string[] {
  if (report === undefined) return [];
  return [
    `${style.bold('machines')} ${report.machines.map(({ name }) => name).join(', ')} of ${report.cluster}`,
    `${style.bold('connect with')} ${proxyCommand(report)}`,
  ];
}

export function findingLines(report: MachinesReport, style: Style): readonly string[] {
  return findingsSection(printableFields(machineFindings(report)), style).slice(1);
}
