/** Names the way out when a merge cannot carry a migration: running its SQL on the volume that lacks it. */
import { type ErrorCode, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { ByBranch, BySide } from './table-plan.ts';
import { hasMigrations, type MigrationVersion } from './versions.ts';

const DEAD_ENDS: ReadonlySet<ErrorCode> = new Set(['MERGE_CONFLICT', 'UNSUPPORTED', 'TOO_LARGE']);

/** The refusal of a migration that has missed rows. It already names the way out. */
export class MissedRowsRefusal extends TidemarkError {}

export function migrateAdvice(volume: string): string {
  return `To run the migration's SQL on '${volume}', use \`tidemark migrate FOLDER ${volume}\`.`;
}

/** Returns the advice for a merge that failed, or null if neither side has a migration that the other lacks. */
export function adviceFor(versions: BySide<MigrationVersion>, names: ByBranch<string>): string | null {
  const { base, source, target } = versions;
  if (!hasMigrations(target, { from: base, to: source })) return migrateAdvice(names.target);
  return hasMigrations(source, { from: base, to: target }) ? null : migrateAdvice(names.source);
}

export function withAdvice(error: unknown, advice: string | null): unknown {
  if (advice === null || !isTidemarkError(error) || error instanceof MissedRowsRefusal) return error;
  if (!DEAD_ENDS.has(error.code)) return error;
  return new TidemarkError(error.code, error.message, {
    nextStep: `${error.nextStep ?? ''} ${advice}`.trim(),
  });
}
