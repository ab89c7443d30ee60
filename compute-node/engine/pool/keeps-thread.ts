/** Guesses from its text whether a batch will keep its volume from resting. This only affects the choice of a thread. */
import type { BatchSource } from '../worker-messages.ts';

/** Only this many characters at each end of a text are searched. */
const SEARCHED_LENGTH = 512;
const COMMENTS = /--.*|\/\*[\s\S]*?\*\//g;
const OPENS = /(?:^|;)\s*(?:begin|savepoint)\b/i;
const TEMPORARY = /(?:^|;)\s*create\s+(?:temp|\w+\s+temp\.)/i;
const ENDS = /(?:^|;)\s*(?:commit|end|release|rollback(?!\s+to\b))\b/i;

export function keepsThread(source: BatchSource): boolean {
  if (source.kind !== 'steps' && source.kind !== 'script') return false;
  let isOpen = false;
  for (const { statement } of source.kind === 'steps' ? source.steps : [{ statement: source }]) {
    const start = statement.sql.slice(0, SEARCHED_LENGTH).replace(COMMENTS, ' ');
    if (TEMPORARY.test(start)) return true;
    isOpen ||= OPENS.test(start);
    isOpen &&= !ENDS.test(statement.sql.slice(-SEARCHED_LENGTH).replace(COMMENTS, ' '));
  }
  return isOpen;
}
