/** Chart axes, which map values to positions and choose the tick values. */

export interface Scale {
  /** Returns 0 at the low end of the axis and 1 at the high end. */
  position(value: number): number;
  readonly ticks: readonly number[];
}

/** Returns a scale that fits all `values`. A linear scale begins at 0. */
export function makeScale(values: readonly number[], isLog: boolean): Scale {
  return isLog && values.every((value) => value > 0) ? logScale(values) : linearScale(values);
}

const LINEAR_TICKS = 5;

function linearScale(values: readonly number[]): Scale {
  const largest = Math.max(...values, 0) || 1;
  const step = niceStep(largest / LINEAR_TICKS);
  const top = Math.ceil(largest / step - 1e-9) * step;
  const count = Math.round(top / step);
  return {
    position: (value) => value / top,
    ticks: Array.from({ length: count + 1 }, (_, i) => i * step),
  };
}

/** Returns the smallest step that is 1, 2 or 5 times a power of ten and at least `least`. */
function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  const times = [1, 2, 5, 10].find((factor) => factor * power >= least - 1e-12) ?? 10;
  return times * power;
}

function logScale(values: readonly number[]): Scale {
  const low = Math.min(...values) / 1.15;
  const high = Math.max(...values) * 1.15;
  const span = Math.log(high / low);
  const factors = high / low > 200 ? [1] : high / low > 20 ? [1, 3] : [1, 2, 5];
  const ticks: number[] = [];
  for (let power = Math.floor(Math.log10(low)); power <= Math.ceil(Math.log10(high)); power++) {
    for (const factor of factors) {
      const tick = factor * 10 ** power;
      if (tick >= low && tick <= high) ticks.push(tick);
    }
  }
  return { position: (value) => Math.log(value / low) / span, ticks };
}

/** Formats a tick compactly: 12k, 0.5, 3M. */
export function tickText(value: number): string {
  const [divisor, unit] = value >= 1e6 ? [1e6, 'M'] : value >= 1e4 ? [1e3, 'k'] : [1, ''];
  return `${Number((value / divisor).toPrecision(3))}${unit}`;
}
