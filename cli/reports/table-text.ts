/** Formats rows as an indented table with aligned columns. */
import type { Style } from '../terminal/style.ts';
import { displayWidth, padEnd, padStart } from '../terminal/width.ts';

export function tableText(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  alignRight: ReadonlySet<number>,
  style: Style,
): string {
  const widths = head.map((name, i) =>
    Math.max(name.length, ...rows.map((row) => displayWidth(row[i] ?? ''))),
  );
  const line = (cells: readonly string[]): string =>
    `  ${cells
      .map((cell, i) => (alignRight.has(i) ? padStart : padEnd)(cell, widths[i]!))
      .join('  ')}`.trimEnd();
  return `${style.dim(line(head))}\n${rows.map((row) => `${line(row)}\n`).join('')}`;
}
