/** Formats a volume's commit log for display. */
import type { LogEntry } from '../../../compute-node/features/changes/log/entries.ts';
import type { Style } from '../../terminal/style.ts';
import { printableLine } from '../../terminal/width.ts';
import { counted } from '../../text/plural.ts';

const LSN_WIDTH = 'lsn:123456789'.length;

export function entryText(entry: LogEntry, { dim, red, yellow }: Style): string {
  const text = printableLine(entry.summary);
  const removesData =
    entry.tables.some(({ deleted }) => deleted > 0) ||
    entry.schema.some(({ type, change }) => type === 'table' && change === 'dropped');
  const what = entry.isUndone ? dim(`${text} (undone by a backtrack)`) : removesData ? red(text) : text;
  return `${yellow(`lsn:${entry.lsn}`.padEnd(LSN_WIDTH))} ${dim(timeText(entry.committedAtMicros))}  ${what}\n`;
}

export function searchText(searched: number, reachedMicros: number | null): string {
  return `Searched ${counted(searched, 'commit')}${reachedMicros === null ? '' : `, back to ${timeText(reachedMicros)}`}`;
}

interface Footer {
  readonly volume: string;
  /** The first entry that was listed, or null if there was none. */
  readonly newest: LogEntry | null;
  readonly searched: number;
  /** The command that lists the next page, or null if there is none. */
  readonly older: string | null;
  readonly command: (...words: readonly string[]) => string;
}

/** Shows the commands that inspect and undo the first listed commit, and the one for the next page. */
export function footerText({ volume, newest, searched, older, command }: Footer, { dim }: Style): string {
  if (newest === null) return `No commit matches. Searched ${counted(searched, 'commit')} of ${volume}.\n`;
  const hints: (readonly [string, string])[] = [];
  if (newest.previousLsn !== null) {
    const [before, after] = [`${volume}@lsn:${newest.previousLsn}`, `${volume}@lsn:${newest.lsn}`];
    hints.push([`Show lsn:${newest.lsn}:`, command('diff', before, after)]);
    if (newest.cause === 'backtrack')
      hints.push([
        'Undo it and all later commits:',
        command('backtrack', volume, '--to', `lsn:${newest.previousLsn}`),
      ]);
    else if (!newest.isUndone) hints.push(['Undo only it:', command('undo', volume, `lsn:${newest.lsn}`)]);
  }
  if (older !== null) hints.push(['Older commits:', older]);
  const width = Math.max(...hints.map(([label]) => label.length));
  const lines = hints.map(([label, text]) => `${dim(label.padEnd(width))} ${printableLine(text)}\n`);
  return lines.length === 0 ? '' : `\n${lines.join('')}`;
}

function timeText(micros: number): string {
  return `${new Date(micros / 1_000).toISOString().slice(0, 19)}Z`;
}
