/** Runs one part of the suite `commits` on both releases in turns, and presents the ratios. */
import { median, spreadText } from '../contest.ts';
import { inTurn } from '../pairs.ts';
import { metric } from '../report.ts';
import type { LoadSettings, SuiteOutcome } from '../suite.ts';
import type { Target } from '../target.ts';
import type { Side } from './side.ts';

/** A turn's results by their labels. */
export type Figures = Readonly<Record<string, number>>;

export interface Part {
  /** The name for --cases. */
  readonly name: string;
  readonly title: string;
  /** The pair of clusters that the part shares with others. */
  readonly clusters: 'direct' | 'distant';
  /** Each release's turns for each of --rounds. The product is rounded up. */
  readonly turnsPerRound: number;
  readonly goals: readonly Goal[];
  /** Prepares and warms up one release, and returns its turn. */
  prepare(side: Side, load: LoadSettings): Promise<() => Promise<Figures>>;
}

export interface Goal extends Pick<Target, 'is' | 'wanted'> {
  readonly figure: string;
  /** What is judged. The default is the median of the ratios. */
  readonly of?: 'highest ratio' | 'highest value';
}

export type PairOfTurns = Readonly<Record<'ours' | 'theirs', Figures>>;

export function upTo(wanted: number, ...figures: readonly string[]): Goal[] {
  return figures.map((figure) => ({ figure, is: 'at-most', wanted }));
}

export async function runPart(
  part: Part,
  sides: readonly [ours: Side, theirs: Side],
  load: LoadSettings,
): Promise<PairOfTurns[]> {
  const turns = await Promise.all(sides.map((side) => part.prepare(side, load)));
  await Promise.all(sides.map((side) => side.settle()));
  const pairs: PairOfTurns[] = [];
  for (let i = 0; i < part.turnsPerRound * load.rounds; i += 1) {
    const found: Figures[] = [];
    for (const at of inTurn([0, 1], i)) found[at] = await turns[at]!();
    pairs.push({ ours: found[0]!, theirs: found[1]! });
  }
  await Promise.all(sides.map((side) => side.endPart()));
  return pairs;
}

export function outcomeOf(
  { name, title, goals }: Pick<Part, 'name' | 'title' | 'goals'>,
  pairs: readonly PairOfTurns[],
): SuiteOutcome {
  const values = (figure: string, side: keyof PairOfTurns): number[] =>
    pairs.map((pair) => pair[side][figure] ?? 0);
  const ratios = (figure: string): number[] | null => {
    const theirs = values(figure, 'theirs');
    const found = values(figure, 'ours').map((value, i) => value / theirs[i]!);
    return found.every(Number.isFinite) ? found : null;
  };
  const figures = new Set(pairs.flatMap(({ ours, theirs }) => Object.keys({ ...ours, ...theirs })));
  const rows = [...figures].map((figure) => {
    const found = ratios(figure);
    return [
      figure,
      spreadText(values(figure, 'ours'), metric),
      spreadText(values(figure, 'theirs'), metric),
      found === null ? '-' : spreadText(found, (value) => value.toFixed(2)),
    ];
  });
  const targets = goals.map(({ figure, of, is, wanted }): Target => {
    const all = of === 'highest value' ? values(figure, 'ours') : ratios(figure);
    // Of two middle values, the worse one counts.
    const middle = (each: number[]): number =>
      is === 'at-most' ? -median(each.map((value) => -value)) : median(each);
    const found = all === null ? null : of === undefined ? middle(all) : Math.max(...all);
    const unit = of === 'highest value' ? 's' : '×';
    return { name: `${name}: ${figure}, ${of ?? 'median ratio'}`, is, wanted, unit, found };
  });
  const turns = pairs.length === 1 ? 'one turn' : `median (range) of ${pairs.length} turns`;
  const head = [turns, 'this release', 'other release', 'ratio'];
  return { tables: [{ title: `${name}: ${title}`, head, rows }], targets, results: { [name]: pairs } };
}
