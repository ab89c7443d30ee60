/** The errors of migrations. */
import { type ErrorCode, TidemarkError } from '../../../../src/base/errors.ts';

export interface Place {
  readonly file: string;
  /** The line, counted from 1, or null if the error concerns the whole file. */
  readonly line: number | null;
}

/** An error that a migration's file has caused. Its message begins with the place. */
export class FileError extends TidemarkError {
  readonly place: Place;
  readonly reason: string;

  constructor(code: ErrorCode, place: Place, reason: string, nextStep: string, cause?: unknown) {
    super(code, `${place.file}${place.line === null ? '' : `:${place.line}`}: ${reason}`, {
      nextStep,
      cause,
    });
    this.place = place;
    this.reason = reason;
  }
}

export function refusal(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('MIGRATION_REFUSED', message, { nextStep });
}

export function fileRefusal(file: string, line: number | null, reason: string, nextStep: string): FileError {
  return new FileError('MIGRATION_REFUSED', { file, line }, reason, nextStep);
}

/** Writes an option so that it can be pasted into a shell. */
export function optionWith(option: string, value: string): string {
  return `${option} ${/^[\w./-]+$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`}`;
}

export function toRunAnyway(migration: string): string {
  return `To run it as it is, pass ${optionWith('--allow-unclear', migration)}.`;
}

export function afterEdit(migration: string): string {
  return `A volume that has the old text then needs ${optionWith('--allow-changed', migration)}. ${toRunAnyway(migration)}`;
}
