/**
 * The time axis. It shows the density of commits, marks snapshots, clones and backtracks, and draws backups
 * to the left of the history window. A click or an arrow key selects a point in time.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import { timeText } from '../../state/point-in-time.ts';
import { backtracksIn, knownStamps, type Past, stampOfLsn } from './past.ts';

export interface Span {
  readonly fromMicros: number;
  readonly toMicros: number;
}

interface AxisProps {
  readonly past: Past;
  readonly span: Span;
  readonly chosenMicros: number;
  readonly onChoose: (micros: number) => void;
}

interface Mark {
  readonly kind: 'snapshot' | 'clone' | 'backtrack';
  readonly name: string;
  readonly micros: number;
}

const HEIGHT = 148;
const BASE = 108;
/** This margin keeps both ends visible and selectable. */
const EDGE_PX = 16;
/** Labels that would overlap are stacked in this many lanes. */
const LANES = 4;
const LANE_PX = 17;
const FIRST_LANE = 18;
const LETTER_PX = 7;
const BARS = 120;
const STEPS = 100;

export function Axis({ past, span, chosenMicros, onChoose }: AxisProps) {
  const box = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(800);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.max(200, entry!.contentRect.width)));
    observer.observe(box.current!);
    return () => observer.disconnect();
  }, []);
  const { fromMicros, toMicros } = span;
  const x = (micros: number): number =>
    EDGE_PX + ((micros - fromMicros) / (toMicros - fromMicros)) * (width - 2 * EDGE_PX);
  const clamp = (micros: number): number => Math.max(fromMicros, Math.min(toMicros, micros));
  const isInView = (micros: number): boolean => micros >= fromMicros && micros <= toMicros;
  const marks = marksOf(past).filter(({ micros }) => isInView(micros));
  const chosenX = x(clamp(chosenMicros));
  const choose = (event: PointerEvent): void => {
    const { left } = box.current!.getBoundingClientRect();
    onChoose(
      clamp(
        fromMicros + ((event.clientX - left - EDGE_PX) / (width - 2 * EDGE_PX)) * (toMicros - fromMicros),
      ),
    );
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = (toMicros - fromMicros) / STEPS;
    const moves: Readonly<Record<string, number>> = {
      ArrowLeft: -step,
      ArrowRight: step,
      PageUp: 10 * step,
      PageDown: -10 * step,
      Home: fromMicros - chosenMicros,
      End: toMicros - chosenMicros,
    };
    const move = moves[event.key];
    if (move === undefined) return;
    event.preventDefault();
    onChoose(clamp(chosenMicros + move));
  };
  return (
    <div
      ref={box}
      class="axis"
      role="slider"
      tabIndex={0}
      aria-label="Point in time"
      aria-valuemin={fromMicros}
      aria-valuemax={toMicros}
      aria-valuenow={chosenMicros}
      aria-valuetext={timeText(chosenMicros)}
      onKeyDown={onKeyDown}
      onPointerDown={(event) => {
        event.currentTarget.setPointerCapture(event.pointerId);
        choose(event);
      }}
      onPointerMove={(event) => event.buttons > 0 && choose(event)}
    >
      <svg width={width} height={HEIGHT} aria-hidden="true">
        {past.timeline.backups.map(({ fromMicros: begin, toMicros: end }) => (
          <rect
            key={begin}
            class="backup"
            x={x(clamp(begin))}
            y={BASE - 5}
            width={Math.max(0, x(clamp(end)) - x(clamp(begin)))}
            height={10}
          >
            <title>Backups: restore as a new volume</title>
          </rect>
        ))}
        <line class="base" x1={x(clamp(past.oldestMicros))} x2={width - EDGE_PX} y1={BASE} y2={BASE} />
        <Density past={past} span={span} width={width} />
        {ticksOf(span, width).map((micros) => (
          <g key={micros} class="tick">
            <line x1={x(micros)} x2={x(micros)} y1={BASE} y2={BASE + 5} />
            <text x={x(micros)} y={BASE + 20}>
              {tickText(micros, span)}
            </text>
          </g>
        ))}
        {inLanes(marks, x, width).map(({ kind, name, micros, lane, isLeft }) => {
          const y = FIRST_LANE + lane * LANE_PX;
          return (
            <g key={`${kind} ${name} ${micros}`} class={`mark ${kind}`}>
              <line x1={x(micros)} x2={x(micros)} y1={y} y2={BASE} />
              <circle cx={x(micros)} cy={y} r={4} />
              <text x={x(micros) + (isLeft ? -8 : 8)} y={y + 4} class={isLeft ? 'left' : ''}>
                {name}
              </text>
              <title>
                {kind} {name}, {timeText(micros)}
              </title>
            </g>
          );
        })}
        <g class="chosen">
          <line x1={chosenX} x2={chosenX} y1={BASE - 46} y2={BASE} />
          <circle cx={chosenX} cy={BASE} r={6} />
        </g>
      </svg>
    </div>
  );
}

interface PlacedMark extends Mark {
  readonly lane: number;
  /** True if the label is to the left of the mark. */
  readonly isLeft: boolean;
}

function inLanes(
  marks: readonly Mark[],
  x: (micros: number) => number,
  width: number,
): readonly PlacedMark[] {
  const ends = new Array<number>(LANES).fill(-Infinity);
  return [...marks]
    .sort((a, b) => a.micros - b.micros)
    .flatMap((mark) => {
      const length = 16 + mark.name.length * LETTER_PX;
      const isLeft = x(mark.micros) + length > width;
      const begin = x(mark.micros) - (isLeft ? length : 4);
      const lane = ends.findIndex((end) => end < begin);
      // Labels that do not fit are omitted, which happens with hundreds of clones.
      if (lane < 0) return [];
      ends[lane] = begin + length;
      return [{ ...mark, lane, isLeft }];
    });
}

function Density({
  past,
  span,
  width,
}: {
  readonly past: Past;
  readonly span: Span;
  readonly width: number;
}) {
  const counts = new Array<number>(BARS).fill(0);
  for (const { committedAtMicros } of past.commits) {
    const share = (committedAtMicros - span.fromMicros) / (span.toMicros - span.fromMicros);
    if (share >= 0 && share <= 1) counts[Math.min(BARS - 1, Math.floor(share * BARS))]!++;
  }
  const top = Math.max(1, ...counts);
  const wide = (width - 2 * EDGE_PX) / BARS;
  return (
    <>
      {counts.map((count, i) => {
        const height = count === 0 ? 0 : 4 + 32 * Math.sqrt(count / top);
        return (
          <rect
            key={i}
            class="commits"
            x={EDGE_PX + i * wide}
            y={BASE - height}
            width={Math.max(1, wide - 1)}
            height={height}
          />
        );
      })}
    </>
  );
}

function marksOf(past: Past): readonly Mark[] {
  const stamps = knownStamps(past);
  const ofLsn = (kind: Mark['kind'], name: string, lsn: number): readonly Mark[] => {
    const micros = stampOfLsn(lsn, stamps);
    return micros === null ? [] : [{ kind, name, micros }];
  };
  return [
    ...past.snapshots.flatMap(({ name, lsn }) => ofLsn('snapshot', name, lsn)),
    ...past.timeline.clones.flatMap(({ name, lsn }) => ofLsn('clone', name, lsn)),
    ...backtracksIn(past.timeline).map(({ micros }) => ({
      kind: 'backtrack' as const,
      name: 'backtrack',
      micros,
    })),
  ];
}

const SECOND = 1_000_000;
const TICK_SECONDS = [1, 2, 5, 15, 30, 60, 120, 300, 900, 1_800, 3_600, 10_800, 21_600, 43_200, 86_400];
const TICK_PX = 90;

function ticksOf({ fromMicros, toMicros }: Span, width: number): readonly number[] {
  const wanted = (toMicros - fromMicros) / (width / TICK_PX) / SECOND;
  const step = (TICK_SECONDS.find((seconds) => seconds >= wanted) ?? 7 * 86_400) * SECOND;
  // Ticks are aligned to the user's time zone.
  const shift = new Date(toMicros / 1_000).getTimezoneOffset() * 60 * SECOND;
  const ticks: number[] = [];
  for (let at = Math.ceil((fromMicros - shift) / step) * step + shift; at < toMicros; at += step)
    ticks.push(at);
  // A label at the edge would be clipped.
  const edge = ((toMicros - fromMicros) / width) * (TICK_PX / 3);
  return ticks.filter((at) => at > fromMicros + edge && at < toMicros - edge);
}

function tickText(micros: number, { fromMicros, toMicros }: Span): string {
  const time = new Date(micros / 1_000);
  if ((toMicros - fromMicros) / SECOND > 2 * 86_400)
    return time.toLocaleDateString(undefined, { month: 'short', day: 'numeric' });
  const isShort = (toMicros - fromMicros) / SECOND < 600;
  return time.toLocaleTimeString(undefined, {
    hour: '2-digit',
    minute: '2-digit',
    ...(isShort ? { second: '2-digit' } : {}),
  });
}
