/** Keeps green from becoming live if the input of an unproven statement has changed since the replay checked it. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { LiveMember, UnprovenStatement } from '../../../../src/register/deployment.ts';

const MAX_NAMED = 3;

type Checked = Pick<LiveMember, 'name' | 'side' | 'rules' | 'verification'>;

/** Throws if the rules need a replay, and none has passed. */
export function requireReplay({ name, side, rules, verification }: Checked): void {
  if (side === 'green' || verification?.replayedLsn !== undefined) return;
  if (rules?.online !== undefined) {
    throw new TidemarkError(
      'DEPLOYMENT_NOT_READY',
      `the online migration of '${name}' has not been verified by replay`,
      {
        nextStep: 'Run `tidemark migrate --online` again.',
      },
    );
  }
  if (rules?.uncovered === undefined) return;
  const places = [...new Set(rules.uncovered.map(({ place }) => place))].slice(0, MAX_NAMED).join(' and ');
  throw new TidemarkError(
    'DEPLOYMENT_NOT_READY',
    `the migration has run ${places}, which no map repeats for the rows that '${name}' gets later`,
    { nextStep: byHand(name) },
  );
}

function byHand(name: string): string {
  return `Check green against the SQL with \`tidemark deploy verify ${name} --migrations FOLDER\`, or repeat \`follow\` with a --map that does what the statement does (--own or --seeded for constant rows). \`tidemark migrate --online\` needs neither.`;
}

/** `readWrites` returns the LSN of the last step in which blue wrote each input. */
export async function requireUnchangedInputs(
  member: Checked,
  readWrites: () => Promise<ReadonlyMap<string, number>>,
): Promise<void> {
  requireReplay(member);
  const { name, side, rules, verification } = member;
  const unproven = rules?.online?.unproven ?? rules?.uncovered;
  if (side === 'green' || unproven === undefined) return;
  const replayedLsn = verification?.replayedLsn ?? 0;
  const writes = await readWrites();
  for (const statement of unproven) {
    const table = statement.inputs.find((input) => (writes.get(input) ?? 0) > replayedLsn);
    if (table === undefined) continue;
    throw new TidemarkError(
      'MIGRATION_REFUSED',
      `${changedInput(statement, table)} since the replay, so the switch was given up`,
      { nextStep: rules?.online === undefined ? byHand(name) : whileUnwritten([statement]) },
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
