/** Shows the progress of `tidemark migrate`, and each volume's result as soon as it is known. */
import type {
  Loss,
  MigrateProgress,
  MigrateResult,
  Rehearsal,
  VolumeResult,
} from '../../client/migrate/api.ts';
import type { CliContext } from '../terminal/context.ts';
import { formatDuration } from '../terminal/progress.ts';
import { shellWord } from '../terminal/shell-word.ts';
import { printable, printableLine } from '../terminal/width.ts';
import { DiffText, plural } from './differences-report.ts';
import { onlineText } from './online-report.ts';

interface ReportFlags {
  readonly json?: boolean | undefined;
  readonly status?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  readonly url?: string | undefined;
}

const MAX_NAMES = 3;
const REDRAW_MS = 250;
/** Outside a terminal, progress is printed this often. */
const LOGGED_PROGRESS_MS = 5_000;
const CLEAR_LINE = '\r\u001b[2K';

export function someNames(names: readonly string[]): string {
  const shown = names.length > MAX_NAMES ? [...names.slice(0, MAX_NAMES - 1), '…', names.at(-1)] : names;
  return printableLine(`${shown.join(', ')}${names.length > MAX_NAMES ? ` (${names.length} in all)` : ''}`);
}

export class MigrateReport {
  readonly #context: CliContext;
  readonly #flags: ReportFlags;
  readonly #startedAtMs = performance.now();
  readonly #timer: NodeJS.Timeout;
  /** What each unfinished volume is doing. */
  readonly #running = new Map<string, string>();
  /** Notices and schema changes that many volumes share are printed once. */
  readonly #printed = new Set<string>();
  #done = 0;
  #total: number;

  constructor(context: CliContext, flags: ReportFlags, total: number) {
    this.#context = context;
    this.#flags = flags;
    this.#total = total;
    this.#timer = setInterval(
      () => this.#drawProgress(),
      context.stderr.isTTY ? REDRAW_MS : LOGGED_PROGRESS_MS,
    );
  }

  show(progress: MigrateProgress): void {
    if (progress.kind === 'migration') this.#running.set(progress.volume, progress.migration);
    else if (progress.kind === 'online') this.#running.set(progress.volume, progress.activity);
    else if (progress.kind === 'notice') {
      this.#clearProgress();
      this.#printNotices([progress.text]);
    } else if (progress.kind === 'waiting')
      this.#running.set(progress.volume, `waiting, because ${progress.reason}`);
    else {
      this.#running.delete(progress.result.volume);
      [this.#done, this.#total] = [progress.done, progress.total];
      if (!this.#flags.json) this.#printVolume(progress.result);
    }
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#clearProgress();
  }

  end({ volumes, notices }: MigrateResult): void {
    this.#printNotices(notices);
    const { stdout } = this.#context;
    const count = (state: VolumeResult['state']): number =>
      volumes.filter((one) => one.state === state).length;
    const [only] = volumes;
    if (volumes.length === 1 && only?.state === 'current') stdout.write(`${only.volume} is up to date.\n`);
    if (volumes.length > 1) {
      const labels = {
        migrated: 'migrated',
        behind: 'behind',
        current: 'up to date',
        failed: 'failed',
        skipped: 'not migrated',
      };
      const parts = Object.entries(labels).flatMap(([state, label]) => {
        const n = count(state as VolumeResult['state']);
        return n > 0 ? [`${n} ${label}`] : [];
      });
      stdout.write(
        `${plural(volumes.length, 'volume')}: ${parts.join(', ')}, in ${formatDuration(performance.now() - this.#startedAtMs)}.\n`,
      );
      if (count('failed') > 0 && count('skipped') > 0)
        stdout.write(
          'The same command continues from here. With --keep-going, it does not stop at a failed volume.\n',
        );
    }
    if (this.#flags.dryRun) stdout.write('This was a dry run, and nothing was changed.\n');
    const undoable = volumes.filter(({ undo }) => undo !== null);
    const [first] = undoable;
    if (first === undefined) return;
    const command = volumes.length === 1 ? `${first.volume} --to ${first.undo}` : 'VOLUME --to UNDO-POINT';
    const what = volumes.length === 1 ? 'this' : "a volume's migrations";
    stdout.write(
      `To undo ${what}, together with all later writes: tidemark backtrack ${command}${printableLine(this.#urlOption())}\n`,
    );
  }

  #urlOption(): string {
    return this.#flags.url === undefined ? '' : ` --url ${shellWord(this.#flags.url.replace(/\?.*/s, ''))}`;
  }

  #printVolume(result: VolumeResult): void {
    const { stdout, stderr, errorStyle } = this.#context;
    const { volume, state, applied, assumed, pending, undo, rehearsal, error } = result;
    this.#clearProgress();
    if (assumed.length > 0) stdout.write(`${volume}: recorded as applied ${someNames(assumed)}\n`);
    if (result.online !== undefined) {
      const names = someNames(applied.map(({ name }) => name));
      stdout.write(`${volume}: applied ${names}${onlineText(volume, result.online, this.#urlOption())}`);
    } else if (applied.length > 0) {
      const time = formatDuration(applied.reduce((sum, { lockMs }) => sum + lockMs, 0));
      stdout.write(
        `${volume}: applied ${someNames(applied.map(({ name }) => name))} in ${time}; undo point ${undo}\n`,
      );
    } else if (state === 'migrated' && assumed.length === 0)
      stdout.write(`${volume}: settled the unfinished migration\n`);
    if (rehearsal !== undefined) stdout.write(this.#rehearsalText(volume, rehearsal));
    else if (state === 'behind')
      stdout.write(
        `${volume}: ${pending.length > 0 ? `lacks ${someNames(pending)}` : 'its journal is incomplete'}\n`,
      );
    this.#printNotices(result.notices);
    if (error === undefined) return;
    const where = this.#flags.dryRun ? `in a clone of volume ${volume}` : `volume ${volume}`;
    stderr.write(
      `${errorStyle.red('Error:')} ${where}: ${printable(error.message)} ${errorStyle.dim(`(${error.code})`)}\n`,
    );
    const outcome = error.file === null ? '' : 'Nothing of this migration was applied. ';
    if (error.nextStep !== null)
      stderr.write(`  ${outcome}${printable(error.nextStep).replaceAll('\n', '\n  ')}\n`);
  }

  #rehearsalText(volume: string, { migrations, schema, rows, losses }: Rehearsal): string {
    const { style } = this.#context;
    const diff = new DiffText(style);
    const changes = schema
      .map((change) => diff.linesOf({ kind: 'schema', ...change }))
      .join('')
      .trimEnd();
    const longest = Math.max(0, ...migrations.map(({ lockMs }) => lockMs));
    const lines = [
      ...(changes === ''
        ? []
        : this.#isNew(changes)
          ? changes.split('\n')
          : ['The schema changes as above.']),
      ...rows.map(
        ({ table, inserted, changed, deleted }) =>
          `${printableLine(table)}: ${inserted} inserted, ${changed} changed, ${deleted} deleted`,
      ),
      ...(losses.length === 0
        ? ['No rows or filled columns would be lost.']
        : losses.map((loss) => style.red(lossText(loss)))),
      `Writers would wait about ${formatDuration(longest)}${migrations.length > 1 ? ' for the longest migration' : ''}.`,
    ];
    const names = migrations.length === 0 ? 'no migration' : someNames(migrations.map(({ name }) => name));
    return `${volume}: would apply ${names}\n${lines.map((line) => `  ${line}\n`).join('')}`;
  }

  #printNotices(notices: readonly string[]): void {
    const { stderr, errorStyle } = this.#context;
    for (const notice of notices)
      if (this.#isNew(notice)) stderr.write(`${errorStyle.yellow('Note:')} ${printableLine(notice)}\n`);
  }

  #isNew(text: string): boolean {
    return !this.#printed.has(text) && Boolean(this.#printed.add(text));
  }

  #drawProgress(): void {
    const { stderr } = this.#context;
    const [oldest] = this.#running;
    const parts = [
      formatDuration(Math.floor((performance.now() - this.#startedAtMs) / 1_000) * 1_000),
      ...(this.#total > 1 ? [`${this.#done} of ${this.#total} volumes`] : []),
      ...(oldest === undefined ? [] : [oldest.join(': ')]),
    ];
    const line = printableLine(`Working for ${parts.join(', ')}`);
    stderr.write(stderr.isTTY ? `${CLEAR_LINE}${line.slice(0, (stderr.columns ?? 80) - 1)}` : `${line}\n`);
  }

  #clearProgress(): void {
    if (this.#context.stderr.isTTY) this.#context.stderr.write(CLEAR_LINE);
  }
}

function lossText({ table, column, count, isDropped }: Loss): string {
  const what =
    column === null
      ? `${plural(count, 'row')} of table ${table}`
      : `${plural(count, 'value')} of column ${table}.${column}`;
  const how = isDropped ? 'dropped' : column === null ? 'deleted' : 'set to NULL';
  return printableLine(`Lost, unless copied elsewhere: ${what} (${how}).`);
}
