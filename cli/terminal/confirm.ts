/** Prompts for confirmation before an irreversible action. */
import { createInterface } from 'node:readline/promises';
import { badRequest } from '../../src/base/errors.ts';
import type { CliContext } from './context.ts';

/** Returns true if the user answers yes. Throws BAD_REQUEST if stdin is not a terminal. */
export async function isConfirmed(context: CliContext, question: string): Promise<boolean> {
  if (context.stdin.isTTY !== true) {
    throw badRequest(`cannot ask for confirmation, because stdin is not a terminal: ${question}`, {
      nextStep: 'Add --yes to confirm.',
    });
  }
  using readline = createInterface({ input: context.stdin, output: context.stderr });
  const answer = await readline.question(`${question} [y/N] `);
  return /^y(es)?$/i.test(answer.trim());
}
