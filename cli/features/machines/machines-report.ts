/** Formats what a cluster's machines report. Their problems are findings. */
import type { MachinesReport } from '../../../src/messages/machines.ts';
import { shellWord } from '../../terminal/shell-word.ts';
import type { Style } from '../../terminal/style.ts';

export function proxyCommand({ machines, pin }: MachinesReport): string {
  const urls = machines.map(({ url }) => shellWord(url)).join(' ');
  return `tidemark proxy ${urls}${pin === null ? '' : ` --pin ${pin}`}`;
}

export function machineLines(report: MachinesReport | undefined, style: Style): readonly string[] {
  if (report === undefined) return [];
  return [
    `${style.bold('machines')} ${report.machines.map(({ name }) => name).join(', ')} of ${report.cluster}`,
    `${style.bold('connect with')} ${proxyCommand(report)}`,
  ];
}
