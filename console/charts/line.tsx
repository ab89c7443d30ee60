/** A small line chart of one metric over time, with a shaded area. */
export interface Point {
  /** The time, on any clock that all points share. */
  readonly at: number;
  readonly value: number;
}

interface LineProps {
  readonly label: string;
  readonly points: readonly Point[];
  /** The start of the time axis. The default is the first point. */
  readonly from?: number;
  readonly to?: number;
  /** Points that are further apart than this are not joined. */
  readonly maxGap?: number;
  readonly height?: number;
}

const WIDTH = 300;

export function Line({ label, points, from, to, maxGap = Infinity, height = 44 }: LineProps) {
  const start = from ?? points[0]?.at ?? 0;
  const end = Math.max(to ?? points.at(-1)?.at ?? 1, start + 1);
  const top = Math.max(1e-9, ...points.map(({ value }) => value));
  const x = (at: number): number => ((at - start) / (end - start)) * WIDTH;
  const y = (value: number): number => height - 2 - (value / top) * (height - 6);
  const pieces: Point[][] = [];
  for (const [i, point] of points.entries()) {
    if (i === 0 || point.at - points[i - 1]!.at > maxGap) pieces.push([]);
    pieces.at(-1)!.push(point);
  }
  return (
    <svg
      class="line-chart"
      viewBox={`0 0 ${WIDTH} ${height}`}
      height={height}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      {pieces.map((piece) => {
        const line = piece.map(({ at, value }) => `${x(at).toFixed(1)},${y(value).toFixed(1)}`).join('L');
        return (
          <g key={piece[0]!.at}>
            <path class="wash" d={`M${x(piece[0]!.at)},${height}L${line}h2V${height}Z`} />
            <path class="line" d={`M${line}h2`} vector-effect="non-scaling-stroke" />
          </g>
        );
      })}
    </svg>
  );
}
