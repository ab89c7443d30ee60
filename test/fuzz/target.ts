/** A fuzz target. Each input comes from its own random source, so any single input can be reproduced. */
import type { SeededRandom } from '../support/seeded-random.ts';

export interface Target {
  readonly name: string;
  /** The target's share of the inputs, relative to the other targets. */
  readonly weight: number;
  /** The number of inputs in flight at a time. */
  readonly concurrency: number;
  open(): Promise<OpenTarget>;
}

export interface OpenTarget {
  /** Runs one input. An exception or a rejection is a finding. */
  input(random: SeededRandom): void | Promise<void>;
  /** Throws if the inputs have left the target unhealthy. */
  check(): void | Promise<void>;
  close(): Promise<void>;
}
