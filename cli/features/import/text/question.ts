/** An ambiguity in an imported file. An interactive shell asks; a script fails with the flags to use. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ImportOptions } from './options.ts';
import { optionsText } from './options-text.ts';

export interface Choice {
  readonly label: string;
  /** The import options that this answer selects. */
  readonly options: Partial<ImportOptions>;
}

export class ImportQuestion extends TidemarkError {
  readonly choices: readonly Choice[];

  constructor(what: string, choices: readonly Choice[]) {
    const ways = choices.map(({ label, options }) => `${optionsText(options)} (${label})`);
    super('BAD_REQUEST', what, { nextStep: `Nothing was imported. Choose one: ${ways.join(', or ')}.` });
    this.choices = choices;
  }
}
