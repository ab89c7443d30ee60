/** Separates the failures that a conversion names from those that end it. */
import { SqlFailure } from '../../api.ts';

/** The errors that rows or definitions cause. Any other one ends the conversion. */
const ABOUT_ROWS = new Set(['SQLITE_ERROR', 'SQLITE_CONSTRAINT', 'SQLITE_MISMATCH', 'SQLITE_TOOBIG']);

export function failureOf(work: () => unknown): SqlFailure | null {
  try {
    work();
    return null;
  } catch (error) {
    if (error instanceof SqlFailure && ABOUT_ROWS.has(error.error.code)) return error;
    throw error;
  }
}
