/** Formats what a cluster's machines report. Their problems are findings. */
import type { MachinesReport } from '../../../src/messages/machines.ts';
import { shellWord } from '../../terminal/shell-word.ts';

export function proxyCommand({ machines, pin }: MachinesReport): string {
  const urls = machines.map(({ url }) => shellWord(url)).join(' ');
  return `tidemark proxy ${urls}${pin === null ? '' : ` --pin ${pin}`}`;
}
