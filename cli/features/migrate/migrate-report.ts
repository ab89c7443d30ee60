/** Shows the progress of `tidemark migrate`, and each volume's result as soon as it is known. */
import type {
  Loss,
  MigrateProgress,
  MigrateResult,
  Rehearsal,
  VolumeResult,
} from '../../../client/features/migrate/api.ts';
import type { CliContext } from '../../terminal/context.ts';
import { formatDuration } from '../../terminal/progress.ts';
import { shellWord } from '../../terminal/shell-word.ts';
import { someNames, VolumeProgress } from '../../terminal/volume-progress.ts';
import { printable, printableLine } from '../../terminal/width.ts';
import { DiffText } from '../diff/differences-report.ts';
import { onlineText, rollbackText } from './online-report.ts';
import { plural } from '../../text/plural.ts';

interface ReportFlags {
  readonly json?: boolean | undefined;
  readonly status?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  readonly url?: string | undefined;
}

export class MigrateReport {
  readonly #context: CliContext;
  readonly #flags: ReportFlags;
  readonly #progress: VolumeProgress;
  /** Notices and schema changes that many volumes share are printed once. */
  readonly #printed = new Set<string>();

  constructor(context: CliContext, flags: ReportFlags, total: number) {
    this.#context = context;
    this.#flags = flags;
    this.#progress = new VolumeProgress(context, total);
  }

  show(progress: MigrateProgress): void {
    if (progress.kind === 'migration') this.#progress.running.set(progress.volume, progress.migration);
    else if (progress.kind === 'online') this.#progress.running.set(progress.volume, progress.activity);
    else if (progress.kind === 'notice') {
      this.#progress.clear();
      this.#printNotices([progress.text]);
    } else if (progress.kind === 'waiting')
      this.#progress.running.set(progress.volume, `waiting, because ${progress.reason}`);
    else {
      this.#progress.running.delete(progress.result.volume);
      [this.#progress.done, this.#progress.total] = [progress.done, progress.total];
      if (!this.#flags.json) this.#printVolume(progress.result);
    }
  }

  stop(): void {
    this.#progress.stop();
  }

  /** `wanted` has the names and patterns that the user gave. */
  end({ volumes, notices }: MigrateResult, wanted: readonly string[]): void {
    this.#printNotices(notices);
    const { stdout } = this.#context;
    const count = (state: VolumeResult['state']): number =>
      volumes.filter((one) => one.state === state).length;
    const [only] = volumes;
    if (volumes.length === 1 && only?.state === 'current') stdout.write(`${only.volume} is up to date.\n`);
    if (volumes.length > 1) {
      const [migrated, behind, failed] = [count('migrated'), count('behind'), count('failed')];
      stdout.write(
        this.#progress.summary({
          migrated,
          behind,
          'up to date': count('current'),
          failed,
          'not migrated': count('skipped'),
        }),
      );
      if (count('failed') > 0 && count('skipped') > 0)
        stdout.write(
          'The same command continues from here. With --keep-going, it does not stop at a failed volume.\n',
        );
    }
    if (this.#flags.dryRun) stdout.write('This was a dry run, and nothing was changed.\n');
    const online = volumes.flatMap((one) => one.online ?? []);
    for (const text of online.length === 0 ? [] : wanted)
      stdout.write(rollbackText(shellWord(text), online, this.#urlOption()));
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
    this.#progress.clear();
    if (assumed.length > 0) stdout.write(`${volume}: recorded as applied ${someNames(assumed)}\n`);
    if (result.online !== undefined) {
      const names = someNames(applied.map(({ name }) => name));
      stdout.write(`${volume}: applied ${names}${onlineText(result.online)}`);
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
}

function lossText({ table, column, count, isDropped }: Loss): string {
  const what =
    column === null
      ? `${plural(count, 'row')} of table ${table}`
      : `${plural(count, 'value')} of column ${table}.${column}`;
  const how = isDropped ? 'dropped' : column === null ? 'deleted' : 'set to NULL';
  return printableLine(`Lost, unless copied elsewhere: ${what} (${how}).`);
}
