/** Runs the fixed cases of the rules that protect a volume's history. */
import { it } from 'vitest';
import { HISTORY_CASES } from '../../../support/compute/history-cases.ts';

it.each(Object.entries(HISTORY_CASES))('%s', (_title, run) => run());
