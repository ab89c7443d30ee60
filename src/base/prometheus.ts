/** Renders metrics in the Prometheus text format (version 0.0.4). */

export type Labels = Readonly<Record<string, string>>;
/** `suffix` is appended to the metric name for the series of a histogram, for example `_bucket`. */
export type Sample = readonly [labels: Labels, value: number, suffix?: string];

export interface Metric {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly samples: readonly Sample[];
}

/** A metric without labels is given as its value, or as null or undefined while it has none. */
type Values = readonly Sample[] | number | null | undefined;

function samplesOf(values: Values): readonly Sample[] {
  return typeof values === 'number' ? [[{}, values]] : (values ?? []);
}

export function gauge(name: string, help: string, values: Values): Metric {
  return { name: `tidemark_${name}`, type: 'gauge', help, samples: samplesOf(values) };
}

export function counter(name: string, help: string, values: Values): Metric {
  return { name: `tidemark_${name}`, type: 'counter', help, samples: samplesOf(values) };
}

/** A histogram of durations. */
export interface Durations {
  readonly count: number;
  readonly sumSeconds: number;
  /** Cumulative buckets in ascending order: `count` observations took at most `seconds`. */
  readonly upTo: readonly { readonly seconds: number; readonly count: number }[];
}

export function histogram(
  name: string,
  help: string,
  samples: readonly (readonly [Labels, Durations])[],
): Metric {
  return {
    name: `tidemark_${name}`,
    type: 'histogram',
    help,
    samples: samples.flatMap(([labels, { count, sumSeconds, upTo }]): Sample[] => [
      ...upTo.map((one): Sample => [{ ...labels, le: String(one.seconds) }, one.count, '_bucket']),
      [{ ...labels, le: '+Inf' }, count, '_bucket'],
      [labels, sumSeconds, '_sum'],
      [labels, count, '_count'],
    ]),
  };
}

export function prometheusText(metrics: readonly Metric[]): string {
  return metrics.map(render).join('');
}

function render({ name, type, help, samples }: Metric): string {
  const lines = samples.map(([labels, value, suffix = '']) => {
    const inner = Object.entries(labels).map(([key, label]) => `${key}="${escaped(label)}"`);
    return `${name}${suffix}${inner.length === 0 ? '' : `{${inner.join(',')}}`} ${value}\n`;
  });
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`;
}

function escaped(label: string): string {
  return label.replace(/[\\"\n]/g, (character) => (character === '\n' ? '\\n' : `\\${character}`));
}
