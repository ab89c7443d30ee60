/** A chart of load over time, stacked by wait type. Dragging or the arrow keys select a time range. */
import { useRef, useState } from 'preact/hooks';
import type { LoadPoint } from '../api/admin.ts';
import { timeText } from '../state/point-in-time.ts';

export const LAYERS = {
  cpu: 'CPU',
  storage: 'Storage reads',
  lock: 'Write lock',
  quorum: 'Quorum',
  client: 'Client',
  model: 'Model',
} as const;

export type Layer = keyof typeof LAYERS;

export interface Stretch {
  readonly fromMs: number;
  readonly toMs: number;
}

interface LoadProps {
  readonly points: readonly LoadPoint[];
  readonly span: Stretch;
  readonly selected: Stretch | null;
  readonly onSelect: (stretch: Stretch | null) => void;
}

const WIDTH = 1_000;
const HEIGHT = 200;
const STEPS = 60;
/** The interval that one point covers. */
export const POINT_MS = 10_000;

export function Load({ points, span, selected, onSelect }: LoadProps) {
  const box = useRef<HTMLDivElement>(null);
  const [began, setBegan] = useState<number | null>(null);
  const layers = Object.keys(LAYERS) as Layer[];
  const top = Math.max(0.01, ...points.map((point) => layers.reduce((sum, layer) => sum + point[layer], 0)));
  const length = span.toMs - span.fromMs;
  const x = (at: number): number => ((at - span.fromMs) / length) * WIDTH;
  const y = (value: number): number => HEIGHT - (value / top) * (HEIGHT - 20);
  const timeAt = (event: PointerEvent): number => {
    const { left, width } = box.current!.getBoundingClientRect();
    return span.fromMs + Math.max(0, Math.min(1, (event.clientX - left) / width)) * length;
  };
  const heights = points.map(() => 0);
  const barWidth = (0.85 * WIDTH * POINT_MS) / length;
  const areas = layers.map((layer) => {
    const bars = points.map((point, i) => {
      const below = heights[i]!;
      heights[i] = below + point[layer];
      return point[layer] === 0
        ? ''
        : `M${x(point.at)},${y(below)}V${y(heights[i])}h${barWidth}V${y(below)}Z`;
    });
    return { layer, path: bars.join('') };
  });
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.key === 'ArrowLeft' ? -1 : event.key === 'ArrowRight' ? 1 : 0;
    if (event.key === 'Escape') onSelect(null);
    if (step === 0) return;
    event.preventDefault();
    const { fromMs, toMs } = selected ?? { fromMs: span.toMs - length / 6, toMs: span.toMs };
    const by = (step * length) / STEPS;
    const next =
      selected === null
        ? { fromMs, toMs }
        : { fromMs: event.shiftKey ? fromMs : fromMs + by, toMs: toMs + by };
    if (next.fromMs >= span.fromMs && next.toMs <= span.toMs && next.fromMs < next.toMs) onSelect(next);
  };
  return (
    <div
      ref={box}
      class="load"
      role="application"
      tabIndex={0}
      aria-label="Load over time: arrow keys move the selected range, and Shift with arrow keys resizes it"
      onKeyDown={onKeyDown}
      onPointerDown={(event) => {
        event.currentTarget.setPointerCapture(event.pointerId);
        setBegan(timeAt(event));
        onSelect(null);
      }}
      onPointerMove={(event) => {
        if (began === null) return;
        const now = timeAt(event);
        if (Math.abs(now - began) > length / 200)
          onSelect({ fromMs: Math.min(began, now), toMs: Math.max(began, now) });
      }}
      onLostPointerCapture={() => setBegan(null)}
    >
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
        {areas.map(({ layer, path }) => (
          <path key={layer} class={`layer ${layer}`} d={path} />
        ))}
        {selected !== null && (
          <rect
            class="selected"
            x={x(selected.fromMs)}
            width={Math.max(1, x(selected.toMs) - x(selected.fromMs))}
            y={0}
            height={HEIGHT}
          />
        )}
      </svg>
      <span class="load-top number">{top.toFixed(top < 1 ? 2 : 1)} active statements</span>
      <div class="load-times number">
        {[0, 0.5, 1].map((share) => (
          <span key={share}>{timeText(1_000 * (span.fromMs + share * length))}</span>
        ))}
      </div>
    </div>
  );
}
