/** `tidemark status --watch` redraws one screen on a terminal, and prints one frame after another elsewhere. */
import { setTimeout as sleep } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';
import type { AdminClient } from '../../client/remote/admin.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import type { Style } from '../terminal/style.ts';
import { displayWidth, printableFields, printableLine } from '../terminal/width.ts';
import { activityTable, isUp, type NodesReport } from './status-nodes.ts';

const INTERVAL_MS = 1_000;
/** A compute node waits 1.5 s for a silent storage node. */
const TIMEOUT_MS = 4_000;
const SCREEN = { rows: 24, columns: 80 };
/** The heading, the table's head and two notes, the legend, two empty lines and the cursor's line. */
const OTHER_LINES = 9;
const HOME = '\u001b[H';
const ERASE_BELOW = '\u001b[J';

/** Runs until the process is interrupted. Only a failure of the first request ends it. */
export async function watchStatus(admin: AdminClient, { stdout, style, env }: CliContext): Promise<never> {
  const lead = stdout.isTTY === true && env.TERM !== 'dumb' ? HOME + ERASE_BELOW : '';
  for (let isFirst = true; ; isFirst = false) {
    const screen = { rows: stdout.rows || SCREEN.rows, columns: stdout.columns || SCREEN.columns };
    const seen = await admin.call('GET /-/activity', {}, TIMEOUT_MS).catch((error: unknown) => {
      if (isFirst || !isTidemarkError(error)) throw error;
      return error;
    });
    await paced(stdout)(lead + watchFrame(seen, new Date(), screen, style) + (lead === '' ? '\n' : ''));
    await sleep(INTERVAL_MS);
  }
}

export function watchFrame(
  seen: NodesReport | Error,
  now: Date,
  { rows, columns }: typeof SCREEN,
  style: Style,
): string {
  const text =
    seen instanceof Error
      ? `${style.red('No status from the compute node. Trying again.')}\n\n  ${printableLine(seen.message)}`
      : nodesText(printableFields(seen), Math.max(1, rows - OTHER_LINES), style);
  const lines = `${now.toTimeString().slice(0, 8)}  ${text}`.split('\n');
  return lines.map((line) => `${clipped(line, columns)}\n`).join('');
}

function nodesText(report: NodesReport, maxRows: number, style: Style): string {
  const nodes = report.nodes.filter(({ vacated }) => !vacated);
  const reachable = nodes.filter((node) => node.reachable).length;
  const outage = reachable < WRITE_QUORUM ? style.red(': writes have stopped') : '';
  const color = nodes.every(isUp) ? style.green : style.yellow;
  return [
    `${color(`${reachable} of ${nodes.length} storage nodes reachable`)}${outage}\n`,
    activityTable({ ...report, nodes }, style, maxRows),
    style.dim('lag: redo records that the node does not have yet'),
    style.dim('uncoalesced: records that it has not turned into pages yet'),
  ].join('\n');
}

function clipped(line: string, columns: number): string {
  if (displayWidth(line) <= columns) return line;
  const chars = [...stripVTControlCharacters(line)].slice(0, columns - 1);
  while (displayWidth(chars.join('')) >= columns) chars.pop();
  return `${chars.join('')}…`;
}
