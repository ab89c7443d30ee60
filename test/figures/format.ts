/** Writes figures, their tables and their origin as Markdown. */
import { median } from '../../bench/contest.ts';
import { commandOf, type RunName, reportOf } from './runs.ts';

export type Cell = string | number;
type Rows = readonly (readonly Cell[])[];

/** Two runs differ by about this factor, so a smaller difference names no winner. */
const NOISE = 1.15;

export function required<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new Error(`the reports lack ${what}; was PostgreSQL installed?`);
  return value;
}

export function rangeText(values: readonly number[], format: (value: number) => string = text): string {
  return [...new Set([Math.min(...values), Math.max(...values)].map(format))].join(' to ');
}

export function text(cell: Cell): string {
  if (typeof cell === 'string') return cell;
  if (!Number.isFinite(cell)) throw new Error('a figure is not a number');
  return cell >= 100 ? Math.round(cell).toLocaleString('en') : cell.toFixed(cell >= 10 ? 0 : 2);
}

export function table(caption: string, head: readonly string[], rows: Rows): string {
  const lines = [head, head.map(() => '---'), ...rows].map((row) => `| ${row.map(text).join(' | ')} |`);
  return `${lines.join('\n')}\n\n${caption}`;
}

export function originOf(run: RunName): string {
  const { release, machine } = reportOf(run);
  return `Release ${release} on ${machine.cores} cores of an ${machine.cpu}, with Node.js ${Number.parseInt(machine.node.slice(1), 10)}`;
}

export function tableOf(run: RunName, head: readonly string[], rows: Rows): string {
  return table(`*${originOf(run)}: \`${commandOf(run).text}\`.*`, head, rows);
}

export function verdict(
  ratios: readonly number[],
  of: 'throughput' | 'median latency' | "servers' CPU time",
): string {
  const gain = of === 'throughput' ? median(ratios) : 1 / median(ratios);
  const word = gain > NOISE ? 'faster' : gain < 1 / NOISE ? 'slower' : 'about equal';
  const times = rangeText(ratios, (ratio) => (ratio >= 10 ? `${Math.round(ratio)}` : ratio.toPrecision(2)));
  return `**${word}**: ${times} times the ${of}`;
}
