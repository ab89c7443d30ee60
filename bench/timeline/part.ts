/** An independent part of the `timeline` suite. */
import type { SuiteOutcome } from '../suite.ts';
import type { Setting } from './setting.ts';

export interface Part {
  readonly name: string;
  run(setting: Setting): Promise<SuiteOutcome>;
}
