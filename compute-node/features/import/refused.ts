import type { CheckResult } from './messages.ts';

type Refusal = Extract<CheckResult, { readonly kind: 'refused' }>;

/** Ends the check of a file. `why` is worded to follow the file's name. */
export class FileRefused extends Error {
  readonly refusal: Refusal;

  constructor(code: Refusal['code'], why: string, nextStep: string) {
    super(why);
    this.refusal = { kind: 'refused', code, why, nextStep };
  }
}

export function damaged(reason: string): FileRefused {
  return new FileRefused('CORRUPT', `fails SQLite's integrity check: ${reason}`, RECOVER);
}

export const RECOVER = "Check it with sqlite3's integrity_check; .recover may salvage the remaining data.";

/** `what` is in the file, and differs from what this SQLite computes. */
export function tooLarge(what: string): FileRefused {
  return new FileRefused(
    'TOO_LARGE',
    `has ${what} that this SQLite must compute again, which takes more memory than an import has`,
    'Drop that from a copy, import the copy, and create it again. Or load a dump of the file with tidemark sql.',
  );
}
