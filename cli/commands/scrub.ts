/**
 * `tidemark scrub` makes every storage node check all of its data, compare it with its peers and repair any
 * damage.
 */
import type { Command } from 'commander';
import type { NodeScrub, ScrubProgress } from '../../compute-node/operations/scrub.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { checkVolume } from '../../client/remote/target.ts';
import { LOG_FINDING } from '../../src/messages/scrub.ts';
import type { CliContext } from '../terminal/context.ts';
import { EXIT_FAILURE } from '../terminal/exit.ts';
import { tableText } from '../reports/table-text.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { Style } from '../terminal/style.ts';
import { targetCommand, type TargetFlags, targetOf } from './target-options.ts';
import { printableFields } from '../terminal/width.ts';

interface ScrubFlags extends TargetFlags {
  readonly node?: string;
}

export function addScrubCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'scrub')
    .description('Verify stored data against its checksums and its other copies, and repair any damage.')
    .argument('[VOLUME]', 'scrub only this volume')
    .option('--node <ID>', 'scrub only this storage node')
    .option('--json', 'print one JSON object per line')
    .action(async (volume: string | undefined, flags: ScrubFlags) => {
      if (volume !== undefined) checkVolume(volume);
      context.finishWithoutReader();
      const isJson = flags.json === true;
      let shown = '';
      const onProgress = (progress: ScrubProgress): void => {
        if (isJson) {
          context.stdout.write(`${JSON.stringify(progress)}\n`);
          return;
        }
        const text = progressText(progress.nodes);
        if (text !== shown) context.stderr.write(`${text}\n`);
        shown = text;
      };
      const options = { volume, node: flags.node };
      const end = await new AdminClient(targetOf(flags, context)).scrub(options, onProgress);
      context.stdout.write(
        isJson ? `${JSON.stringify(end)}\n` : endText(printableFields(end.nodes), context.style),
      );
      if (!end.nodes.every(isWhole)) context.setExitCode(EXIT_FAILURE);
    });
}

function isWhole({ error, scrub }: NodeScrub): boolean {
  return error === null && scrub !== null && scrub.pagesInDoubt === 0 && scrub.unequalRanges === 0;
}

function progressText(nodes: readonly NodeScrub[]): string {
  const sum = (of: (scrub: NonNullable<NodeScrub['scrub']>) => number): number =>
    nodes.reduce((all, { scrub }) => all + (scrub === null ? 0 : of(scrub)), 0);
  const [checked, total] = [sum((scrub) => scrub.checkedPages), sum((scrub) => scrub.totalPages)];
  const suspect = sum((scrub) => scrub.pagesInDoubt);
  const share = total === 0 ? 100 : Math.floor((100 * checked) / total);
  const repairing = suspect > 0 ? `, ${suspect} pages being repaired` : '';
  const silent = nodes.filter(({ error }) => error !== null).map(({ nodeId }) => nodeId);
  const waiting = silent.length > 0 ? `, waiting for ${silent.join(', ')}` : '';
  return `${share} %  ${checked} of ${total} pages${repairing}${waiting}`;
}

function endText(nodes: readonly NodeScrub[], style: Style): string {
  const head = ['node', 'outcome', 'pages', 'files', 'damaged', 'suspect'];
  const rows = nodes.map((node) => [
    node.nodeId,
    outcomeText(node, style),
    String(node.scrub?.checkedPages ?? ''),
    node.scrub === null ? '' : formatBytes(node.scrub.checkedBytes),
    String(node.scrub?.damagedPages ?? ''),
    String(node.scrub?.pagesInDoubt ?? ''),
  ]);
  const findings = nodes.flatMap(({ nodeId, scrub }) =>
    (scrub?.findings ?? []).map((finding) => `  ${style.bold(nodeId)}  ${finding}\n`),
  );
  return `${tableText(head, rows, new Set([2, 3, 4, 5]), style)}${findings.join('')}`;
}

function outcomeText({ error, scrub, hasRestarted }: NodeScrub, style: Style): string {
  if (error !== null || scrub === null) return style.red(`not reachable: ${error ?? 'no response'}`);
  if (scrub.unequalRanges > 0) return style.red('copies differ, and no three agree');
  if (scrub.pagesInDoubt > 0) return style.yellow('repair not finished');
  if (scrub.damagedPages > 0) return style.yellow('repaired');
  if (scrub.findings.some((finding) => finding.startsWith(LOG_FINDING)))
    return style.yellow('damage in the log');
  return hasRestarted ? style.yellow('intact after a restart; see its log') : style.green('intact');
}
