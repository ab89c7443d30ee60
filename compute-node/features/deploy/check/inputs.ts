/** Keeps green from becoming live if the input of an unproven statement has changed since the replay checked it. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { LiveMember, UnprovenStatement } from '../../../../src/register/deployment.ts';

/** `readWrites` returns the LSN of the last step in which blue wrote each input. */
export async function requireUnchangedInputs(
  { name, side, rules, verification }: Pick<LiveMember, 'name' | 'side' | 'rules' | 'verification'>,
  readWrites: () => Promise<ReadonlyMap<string, number>>,
): Promise<void> {
  if (side === 'green' || rules?.online === undefined) return;
  const replayedLsn = verification?.replayedLsn;
  if (replayedLsn === undefined)
    throw new TidemarkError(
      'DEPLOYMENT_NOT_READY',
      `the online migration of '${name}' has not been verified by replay`,
      {
        nextStep: 'Run `tidemark migrate --online` again.',
      },
    );
  const writes = await readWrites();
  for (const statement of rules.online.unproven) {
    const table = statement.inputs.find((input) => (writes.get(input) ?? 0) > replayedLsn);
    if (table === undefined) continue;
    throw new TidemarkError(
      'MIGRATION_REFUSED',
      `${changedInput(statement, table)} since the replay, so the switch was given up`,
      { nextStep: whileUnwritten([statement]) },
    );
  }
}

export function changedInput({ place, reason }: UnprovenStatement, table: string): string {
  return `${place}: the statement ${reason}, and table '${table}' has changed`;
}

export function whileUnwritten(statements: readonly UnprovenStatement[]): string {
  const tables = [...new Set(statements.flatMap(({ inputs }) => inputs))].map((name) => `'${name}'`);
  return `Run the migration while nothing writes to ${tables.join(', ')}, or run it without --online.`;
}
