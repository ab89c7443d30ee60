/**
 * One microbenchmark: a function, the units of work per call, and the minimum acceptable rate on one core of
 * a small machine.
 */
export interface MicroTask {
  readonly name: string;
  readonly perCall: number;
  readonly unit: 'pages' | 'records' | 'commits';
  readonly leastPerS: number;
  readonly run: () => unknown;
}

export interface MicroResult {
  readonly name: string;
  readonly unit: MicroTask['unit'];
  readonly perS: number;
  readonly leastPerS: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
}
