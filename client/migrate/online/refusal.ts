/** The refusal of migrations that compute rows which nothing would keep current. */
import { ownOption, shellWord } from '../../../compute-node/deploy/plan/sql.ts';
import { FileError, placeText } from '../formats/errors.ts';
import type { Need } from './needs.ts';

/** A table that needs a map or `--own`. */
export interface Gap {
  readonly table: string;
  /** The followed tables from which it is computed. */
  readonly inputs: readonly string[];
  readonly need: Need;
  /** The map to start from, or null if there is none. It is complete unless the need has an obstacle. */
  readonly map: string | null;
  /** True if the migration converts or drops a column from which the table is computed. */
  readonly losesValues: boolean;
  /** True if the user gave a map that does not meet the need. */
  readonly hasMap: boolean;
}

export class NeedsMap extends FileError {
  readonly gaps: readonly Gap[];

  /** `lockMs` is how long the plain command would hold the writer lock, if that was measured. */
  constructor(gaps: readonly Gap[], lockMs: number | null = null) {
    const [first, ...others] = gaps as readonly [Gap, ...Gap[]];
    const { file, line } = first.need.statement;
    const more = others.map((gap) => `; ${placeText(gap.need.statement)}: ${problemOf(gap)}`).join('');
    super('MIGRATION_REFUSED', { file, line }, problemOf(first) + more, adviceOf(gaps, lockMs));
    this.gaps = gaps;
  }

  /** True if maps can express all of the statements. */
  get isMappable(): boolean {
    return this.gaps.every(({ need }) => need.obstacle === null);
  }
}

function problemOf({ table, need: { column, obstacle }, hasMap }: Gap): string {
  const what = column === null ? `the rows of table '${table}'` : `column '${column}' of table '${table}'`;
  if (obstacle !== null) return `no map can express ${what}, because the statement ${obstacle.reason}`;
  const lack = hasMap ? 'its map does not' : 'no map does the same for the rows that clients write meanwhile';
  return `the statement computes ${what}, and ${lack}`;
}

function adviceOf(gaps: readonly Gap[], lockMs: number | null): string {
  const option = ({ table, map }: Gap): string => `--map ${mapWord(`${table}=${map}`)}`;
  const listed = (names: readonly string[]): string =>
    [...new Set(names)].map((name) => `'${name}'`).join(', ');
  const blocked = gaps.filter(({ need }) => need.obstacle !== null);
  const mappable = gaps.filter((gap) => !blocked.includes(gap));
  const partial = blocked.filter(({ map }) => map !== null);
  const owned = blocked.length > 0 ? blocked : gaps;
  const lock = lockMs === null ? '' : `, which would hold the writer lock for about ${durationText(lockMs)}`;
  return [
    blocked.length > 0 && `Run the command without --online${lock}.`,
    mappable.length > 0 &&
      `${blocked.length > 0 ? 'With --online, pass' : 'Pass'} ${mappable.map(option).join(' ')}`,
    partial.length > 0 &&
      `If each row's own values decide the result after all, complete ${partial.map(option).join(' ')}`,
    mappable.some(({ losesValues }) => losesValues) &&
      "For a rollback that keeps later writes, add the inverse as --map-back 'TABLE=SELECT … FROM TABLE'",
    `If nothing writes to ${listed(owned.flatMap(({ inputs }) => inputs))} until the switch, you can instead pass ${owned.map(({ table }) => ownOption(table)).join(' ')}`,
  ]
    .filter((line) => line !== false)
    .join('\n');
}

/** Texts in SQL are easier to read between a shell's double quotes. */
function mapWord(text: string): string {
  return text.includes("'") && !/["$`\\!]/.test(text) ? `"${text}"` : shellWord(text);
}

function durationText(ms: number): string {
  return ms < 1_000 ? `${ms} ms` : `${(ms / 1_000).toFixed(1)} s`;
}
