/** `tidemark log` lists a volume's commits, newest first, with what each one did. */
import type { Command } from 'commander';
import { endedBefore } from '../../../client/remote/unreachable.ts';
import type { LogEnd, LogEntry } from '../../../compute-node/features/changes/log/entries.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { checkVolume, DEFAULT_URL, DEFAULT_VOLUME, originsOf } from '../../../client/remote/target.ts';
import { wholeNumber } from '../../process/settings.ts';
import { entryText, footerText, searchText } from './log-report.ts';
import { type CliContext, paced } from '../../terminal/context.ts';
import { shellWord } from '../../terminal/shell-word.ts';
import { printableJson } from '../../terminal/width.ts';
import { collect } from '../../commands/repeated-option.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface LogFlags extends TargetFlags {
  readonly table?: readonly string[];
  readonly kind?: readonly string[];
  readonly minRows?: number;
  readonly since?: string;
  readonly limit?: number;
}

const DEFAULT_LIMIT = 20;
/** The most entries that one request may ask for. */
const PAGE_LIMIT = 500;
const ERASE_LINE = '\r\u001b[2K';

export function addLogCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'log')
    .description('List the commits of a volume, newest first, with what each one changed.')
    .argument('[VOLUME[@WHEN]]', `volume, or the point in time to start at (default ${DEFAULT_VOLUME})`)
    .option('--table <NAME>', 'list only changes to this table; may be repeated', collect)
    .option(
      '--kind <KIND>',
      'list only insert, update, delete, schema, backtrack or import; may be repeated',
      collect,
    )
    .option('--min-rows <N>', 'list only commits that changed at least this many rows', wholeNumber(1))
    .option('--since <WHEN>', 'stop at this point in time, such as -1h')
    .option('-n, --limit <N>', `number of commits to list (default ${DEFAULT_LIMIT})`, wholeNumber(1))
    .option('--json', 'print one JSON object per line')
    .action((place: string | undefined, flags: LogFlags) => showLog(place, flags, context));
}

async function showLog(place: string | undefined, flags: LogFlags, context: CliContext): Promise<void> {
  const target = await locate(targetOf(flags, context));
  const start = place ?? target.volume.replace(/~[^@]*/, '');
  const { name } = splitPointInTime(start);
  checkVolume(name);
  const admin = new AdminClient(target);
  const write = paced(context.stdout);
  const status = (text: string): unknown =>
    context.stderr.isTTY === true && context.stderr.write(`${ERASE_LINE}${text}`);
  const { table, since, minRows, limit = DEFAULT_LIMIT } = flags;
  const filter = { table, kind: flags.kind?.join(','), 'min-rows': minRows, since };
  let at = start.includes('@') ? start.slice(name.length + 1) : undefined;
  let newest: LogEntry | null = null;
  let [listed, searched] = [0, 0];
  let end: LogEnd | null;
  let switched: LogEnd['switch'];
  try {
    do {
      end = null;
      const query = { ...filter, at, limit: Math.min(PAGE_LIMIT, limit - listed) };
      for await (const line of admin.lines('GET /-/volumes/NAME/log', { names: [name], query })) {
        if (line.kind === 'commit') {
          status('');
          await write(flags.json === true ? `${printableJson(line)}\n` : entryText(line, context.style));
          newest ??= line;
          listed += 1;
        } else status(searchText(searched + line.searched, line.reachedMicros));
        if (line.kind === 'end') end = line;
      }
      if (end === null) throw endedBefore('the log was complete', 'UNAVAILABLE', 'Run the command again.');
      searched += end.searched;
      switched ??= end.switch;
      at = end.next ?? undefined;
    } while (end.next !== null && listed < limit);
  } finally {
    status('');
  }
  const urls = originsOf(target).join();
  const url = urls === DEFAULT_URL ? [] : ['--url', urls];
  const command = (...words: readonly string[]): string =>
    ['tidemark', ...words, ...url].map(shellWord).join(' ');
  const older = end.next === null ? null : command('log', `${name}@${end.next}`, ...filterWords(flags));
  await write(
    flags.json === true
      ? `${printableJson({ ...end, searched, switch: switched })}\n`
      : footerText({ volume: name, newest, searched, older, command }, context.style),
  );
}

function filterWords({ table = [], kind = [], minRows, since, limit }: LogFlags): readonly string[] {
  const options = { table, kind, 'min-rows': [minRows], since: [since], limit: [limit] };
  return Object.entries(options).flatMap(([option, values]) =>
    values.flatMap((value) => (value === undefined ? [] : [`--${option}`, String(value)])),
  );
}
